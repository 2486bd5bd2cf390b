/** The container image of Compose and Kubernetes. It is built from this installation, so it has the same version. */
import path from 'node:path';
import { memoryFault } from '../../../node/runtime/memory-limit.ts';
import { InputError } from '../exit-codes.ts';
import { bytesOf, type Settings } from './settings.ts';
import { relativePath, type Deployment, type GeneratedFile } from './target.ts';

/** The name of the build context that holds the installed package. */
export const packageContext = 'dtp-cluster';
/** The working directory, where every `dtp` command finds the configuration. */
export const configFolder = '/etc/dtp';
export const dataFolder = '/data';

/** A container gets a new address when it is replaced, so its peers may be running although they have not connected. */
export const readyPath = '/readyz?majority';

/** Files of an earlier release may have brought a smaller limit, with which a member must still refill a lost volume. */
const hasEnoughMemory = ({ memory }: Settings): boolean =>
  memory === undefined || memoryFault(bytesOf(memory)) === null;

/** The package only names the providers as an optional peer. Node.js finds them in the parent of its folder. */
const providersStep = `# For roles of EC2, ECS and EKS.
RUN npm install --prefix /opt --save-exact --ignore-scripts --no-audit --no-fund @aws-sdk/credential-provider-node@3.973.8
`;

export const imageFiles = (settings: Settings): GeneratedFile[] => [
  {
    name: 'Dockerfile',
    content: `# The build context "${packageContext}" is the folder of the installed package.
FROM node:26-bookworm-slim
WORKDIR /opt/dtp-cluster
COPY --from=${packageContext} package.json ./
COPY --from=${packageContext} dist/node/image-lock.json ./package-lock.json
RUN npm pkg delete scripts && npm ci --omit=dev --ignore-scripts --no-audit --no-fund
${typeof settings.backup === 'string' ? providersStep : ''}COPY --from=${packageContext} dist ./dist
# The dashboard shows sections of the manual, and dtp init reads the alert rules.
COPY --from=${packageContext} docs ./docs
RUN chmod -R a+rX dist docs package.json && chmod a+x dist/client/cli/main.js
RUN ln -s /opt/dtp-cluster/dist/client/cli/main.js /usr/local/bin/dtp
# Any user may run the node. It creates a private directory in here.
RUN install -d -m 1777 ${dataFolder}
WORKDIR ${configFolder}
# With 1, a member without data refuses a memory limit that is too small.
ENV DTP_REQUIRE_MEMORY=${Number(hasEnoughMemory(settings))}
USER node
ENTRYPOINT ["dtp"]
`,
  },
  { name: '.dockerignore', content: '# Private keys must not reach the image builder.\n*\n' },
];

/** A file that the configuration names, relative to the output folder. It has the same name in the container. */
export function nameInFolder({ folder, file }: Deployment, absolute: string): string {
  const name = relativePath(folder, absolute);
  if (!name.startsWith('../') && !path.isAbsolute(name)) return name;
  throw new InputError(`${file.file}: containers need the files of "tls" inside ${folder}, but one is ${absolute}.`);
}

/** Succeeds if the nodes on all these ports are ready. Starting Node.js for that would take much of a small container's processor. */
export function readyCommand(ports: readonly number[]): string[] {
  const ask = (port: number): string =>
    `exec 3<>/dev/tcp/127.0.0.1/${port} && printf 'GET ${readyPath} HTTP/1.0\\r\\n\\r\\n' >&3 && grep -q '^HTTP/1.1 200' <&3`;
  return ['bash', '-c', ports.map(ask).join(' && ')];
}
