/** What the pods of nodes, gateways and the backup have in common. */
import { clusterFileName } from '../../../config/cluster-file.ts';
import { configFolder, dataFolder } from '../image.ts';
import type { Settings } from '../settings.ts';

export const podSettings = {
  terminationGracePeriodSeconds: 30,
  automountServiceAccountToken: false,
  enableServiceLinks: false,
  securityContext: {
    runAsNonRoot: true,
    runAsUser: 1_000,
    runAsGroup: 1_000,
    fsGroup: 1_000,
    fsGroupChangePolicy: 'OnRootMismatch',
    seccompProfile: { type: 'RuntimeDefault' },
  },
};

export const securityContext = { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } };

export const claimOf = ({ storage = '20Gi', storageClass }: Settings): object => ({
  metadata: { name: 'data' },
  spec: { accessModes: ['ReadWriteOnce'], storageClassName: storageClass, resources: { requests: { storage } } },
});

export const volumesOf = (configMap: string, secretName: string, hasSecret: boolean): object[] => [
  { name: 'config', configMap: { name: configMap } },
  ...(hasSecret ? [{ name: 'certs', secret: { secretName, defaultMode: 0o440 } }] : []),
];

export const mountsOf = (hasSecret: boolean): object[] => [
  { name: 'data', mountPath: dataFolder },
  { name: 'config', mountPath: `${configFolder}/${clusterFileName}`, subPath: clusterFileName, readOnly: true },
  ...(hasSecret ? [{ name: 'certs', mountPath: `${configFolder}/certs`, readOnly: true }] : []),
];
