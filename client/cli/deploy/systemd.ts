/** systemd: a folder for each machine, with a unit template, the configuration, its nodes' keys and an install script. */
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { nodeExitCodes } from '../../../node/runtime/exit-codes.ts';
import { clusterFileName } from '../../config/cluster-file.ts';
import { machineOf, regionField, zoneOf } from '../../wire/placement/domains.ts';
import type { Member } from '../../wire/placement/view.ts';
import { InputError } from '../exit-codes.ts';
import { configurationText, type Content } from '../local/configuration-text.ts';
import { isLoopbackName } from '../../../node/runtime/port/listen-address.ts';
import { withSiblings } from '../local/process-names.ts';
import { gatewayCommand, gatewayFiles } from './gateway.ts';
import { keyFilesOf, keyPathsOf } from './master-keys.ts';
import { defaultPort, hostOf, shellWord, type Deployment, type GeneratedFile, type Target } from './target.ts';

const program = '/opt/dtp/node_modules/dtp-cluster/dist/client/cli/main.js';
const stateFolder = (cluster: string): string => `/var/lib/dtp/${cluster}`;
const configFolder = (cluster: string): string => `/etc/dtp/${cluster}`;

export const systemd: Target = {
  dataDirectory: stateFolder,

  /** Each machine is also a zone, until the operator names its rack or data centre. */
  nodes(_cluster, count, { machines = ['127.0.0.1'], regions, port = defaultPort, processes = 1 }) {
    if (regions !== undefined && regions.length !== machines.length)
      throw new InputError(
        `--regions needs one name for each of --machines: ${machines.length}, not ${regions.length}.`,
        'usage',
      );
    if (count % machines.length !== 0)
      throw new InputError(`${count} nodes cannot be spread evenly over ${machines.length} machines.`, 'usage');
    return Array.from({ length: count }, (_, at) => ({
      id: `n${at + 1}`,
      url: `wss://${machines[at % machines.length]}:${port + processes * Math.floor(at / machines.length)}`,
      machine: `machine-${(at % machines.length) + 1}`,
      zone: `machine-${(at % machines.length) + 1}`,
      ...regionField(regions?.[at % machines.length]),
    })).flatMap((first) => withSiblings(first, processes));
  },

  gatewayHosts: ({ file }) => [...new Set(file.nodes.map(({ url }) => hostOf(url)))],

  generate(deployment) {
    const { cluster, members } = deployment.config.view;
    const machines = new Map<string, Member[]>();
    for (const member of members)
      machines.set(hostOf(member.url), [...(machines.get(hostOf(member.url)) ?? []), member]);
    const hasGateway = deployment.options.gateway === true;
    const installed = installedConfig(deployment);
    const keys = keyFilesOf(deployment).map((name) => {
      return { name, content: readFileSync(path.join(path.dirname(deployment.file.file), name)), isSecret: true };
    });
    const folderOf = (host: string): string => `machines/${host.replaceAll(/[[\]]/g, '').replaceAll(':', '_')}`;
    const files = [...machines].flatMap(([host, own]) => {
      const ids = own.map(({ id }) => id);
      return [
        {
          name: `dtp-${cluster}@.service`,
          content: unit(cluster, installed.dataDirectory, keyPathsOf(deployment), deployment.config),
        },
        { name: 'install.sh', content: installScript(deployment, ids, installed.dataDirectory) },
        { name: clusterFileName, content: installed.text },
        ...(installed.copiesTls ? ids.flatMap((id, at) => certificatesOf(deployment, id).slice(at === 0 ? 0 : 1)) : []),
        ...keys,
        ...(hasGateway ? filesOfGateway(deployment, host) : []),
      ].map((each) => ({ ...each, name: `${folderOf(host)}/${each.name}` }));
    });
    const install = (host: string): string =>
      isLoopbackName(host)
        ? `sudo sh ${folderOf(host)}/install.sh`
        : `scp -r ${folderOf(host)}/. ${host}:dtp-${cluster} && ` +
          `ssh -t ${host.replaceAll(/[[\]]/g, '')} 'sudo sh dtp-${cluster}/install.sh && rm -r dtp-${cluster}'`;
    return {
      files: [{ name: 'machines/.gitignore', content: '# These folders contain private keys.\n*\n' }, ...files],
      steps: [
        '# On each machine: sudo npm install --prefix /opt/dtp <archive or git URL of dtp-cluster>',
        ...[...machines.keys()].map(install),
      ],
      warnings: [...placementWarnings(deployment, machines), ...dataWarnings(deployment, installed.dataDirectory)],
    };
  },
};

/** Absolute paths stay, because they describe the machines. Files at relative paths get the standard locations. */
function installedConfig({ file, config }: Deployment): { text: string; dataDirectory: string; copiesTls: boolean } {
  const content = file.document.content as Content;
  const isAbsolute = (each: unknown): boolean => path.posix.isAbsolute(String(each));
  const dataDirectory = isAbsolute(config.dataDirectory) ? config.dataDirectory : stateFolder(config.view.cluster);
  const tls = content['tls'] as Record<string, string> | undefined;
  const copiesTls = tls !== undefined && ![tls['certificate'], tls['key'], tls['authority']].every(isAbsolute);
  const copied = { ...tls, certificate: 'certs/{id}.pem', key: 'certs/{id}.key', authority: 'certs/authority.pem' };
  const text = configurationText({ ...content, dataDirectory, ...(copiesTls && { tls: copied }) });
  return { text, dataDirectory, copiesTls };
}

/** The CA's certificate comes first. */
function certificatesOf({ file }: Deployment, id: string): GeneratedFile[] {
  const { authority = '', certificate = '', key = '' } = file.tlsOf(id) ?? {};
  const sources = { 'authority.pem': authority, [`${id}.pem`]: certificate, [`${id}.key`]: key };
  return Object.entries(sources).map(([name, source]) => {
    if (!existsSync(source)) throw new InputError(`${source} does not exist. To create it: dtp certs`);
    return { name: `certs/${name}`, content: readFileSync(source), isSecret: source === key };
  });
}

function placementWarnings({ config }: Deployment, machines: ReadonlyMap<string, readonly Member[]>): string[] {
  const { replicationFactor, members } = config.view;
  if (machines.size < replicationFactor) {
    const counts = `${replicationFactor} replicas on ${machines.size === 1 ? 'one machine' : `${machines.size} machines`}`;
    return [`With ${counts}, the loss of a machine can stop the cluster. Give each replica a machine.`];
  }
  const shared = [...machines].filter(([, own]) => own.length > 1);
  const hasEnoughZones = new Set(members.map(zoneOf)).size >= replicationFactor;
  return shared
    .filter(([, own]) => new Set(own.map(machineOf)).size > 1)
    .filter(([, own]) => !hasEnoughZones || new Set(own.map(zoneOf)).size > 1)
    .map(
      ([host, own]) =>
        `${own.map(({ id }) => id).join(' and ')} on ${host} can hold replicas of the same key. Give each machine's ` +
        'nodes the same "machine"; in a cluster that has data, use dtp change --machine.',
    );
}

function dataWarnings({ config }: Deployment, dataDirectory: string): string[] {
  const move = `If nodes have data in "${config.dataDirectory}", stop each and move its folder to ${dataDirectory} before you install.`;
  return config.dataDirectory === dataDirectory ? [] : [move];
}

function unit(
  cluster: string,
  dataDirectory: string,
  keyPaths: readonly string[],
  { healing, view }: Deployment['config'],
): string {
  const { usage, configuration, fatal, directory, disk } = nodeExitCodes;
  // A damaged node that cannot refill now may be able to at a later start.
  const mayRefill = healing.refillDamaged && view.replicationFactor >= 3;
  const ofDamage = mayRefill ? [] : [disk, 134, 135, 139, 'SIGABRT', 'SIGBUS', 'SIGSEGV'];
  const quoted = (each: string): string => JSON.stringify(each.replaceAll('%', '%%'));
  const data = quoted(dataDirectory);
  return `# Written by dtp init --for systemd. Put your own changes into a drop-in: systemctl edit dtp-${cluster}@
[Unit]
Description=dtp-cluster node %i of ${cluster}
Wants=network-online.target
After=network-online.target time-sync.target
RequiresMountsFor=${[data, ...new Set(keyPaths.map(quoted))].join(' ')}
# At boot, the node's address, its host name or its key service may take minutes to become available.
StartLimitIntervalSec=0

[Service]
Type=exec
User=dtp
Group=dtp
WorkingDirectory=${configFolder(cluster)}
# May set variables for the node, and NODE_ARGUMENTS such as --listen.
EnvironmentFile=-${configFolder(cluster)}/%i.env
# Written by install.sh --join.
EnvironmentFile=-${configFolder(cluster)}/%i.join
ExecStart=/usr/bin/env node ${program} node --id %i --json $NODE_ARGUMENTS $JOIN_ARGUMENTS
SyslogIdentifier=dtp-${cluster}-%i
# A node exits with 0 after SIGTERM or SIGHUP, even if the signal did not come from systemctl stop.
Restart=always
RestartSec=2
# These need an operator: an invalid setting, a violated invariant, ${mayRefill ? 'foreign' : 'foreign or damaged'} data.
RestartPreventExitStatus=${[usage, configuration, fatal, directory, ...ofDamage].join(' ')}
# The command passes SIGTERM on to the node, which hands over its work.
KillMode=mixed
# The exit code of a node that is stopped while it starts.
SuccessExitStatus=143
TimeoutStopSec=30
LimitNOFILE=65536
# A core dump would hold keys and values in plain text.
LimitCORE=0
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=read-only
ReadWritePaths=${data}
PrivateTmp=yes
PrivateDevices=yes

[Install]
WantedBy=multi-user.target
`;
}

function installScript(deployment: Deployment, ids: readonly string[], dataDirectory: string): string {
  const { cluster } = deployment.config.view;
  const units = ids.map((id) => `dtp-${cluster}@${id}`);
  const hasGateway = deployment.options.gateway === true;
  const guard = masterKeyGuard(keyFilesOf(deployment));
  return `#!/bin/sh
# Written by dtp init --for systemd. Installs and starts ${ids.join(' and ')} of cluster ${cluster}; run it as root.
# Run it again to install renewed certificates or a changed configuration. It does not restart running nodes.
# With --join <address of a member>, nodes without data join a running cluster.
set -eu
cd "$(dirname "$0")"
DESTDIR=\${DESTDIR:-}
config="$DESTDIR${configFolder(cluster)}"
data="$DESTDIR"${shellWord(dataDirectory)}

if [ $# -gt 0 ] && { [ $# -ne 2 ] || [ "$1" != --join ]; }; then
  echo "usage: install.sh [--join wss://host:port]" >&2
  exit 64
fi
if [ ! -f "$DESTDIR${program}" ]; then
  echo "Install the package first: npm install --prefix /opt/dtp <archive or git URL of dtp-cluster>" >&2
  exit 1
fi
${guard}id dtp >/dev/null 2>&1 || useradd --system --user-group --no-create-home --shell /usr/sbin/nologin dtp

install -d -m 755 "$config" "$config/certs" "$DESTDIR/etc/systemd/system"
install -m 644 ${clusterFileName} "$config"
for file in certs/*; do
  [ -f "$file" ] || continue
  install -m 640 "$file" "$config/certs"
  chown root:dtp "$config/$file"
done
[ -d "$data" ] || install -d -m 700 "$data"
chown dtp "$data"
for id in ${ids.join(' ')}; do
  # A running node owns its files already, and may delete one before chown reaches it.
  if [ -d "$data/$id" ] && ! systemctl is-active --quiet "dtp-${cluster}@$id"; then
    chown -R dtp "$data/$id"
  fi
  [ $# -eq 2 ] || continue
  if [ -f "$data/$id/data/data.mdb" ]; then
    echo "$id has data, so it does not join. If it has never been a member, stop it, move $data/$id away and try again."
  else
    echo "JOIN_ARGUMENTS=--join $2" >"$config/$id.join"
  fi
done

install -m 644 dtp-${cluster}@.service "$DESTDIR/etc/systemd/system"
systemctl daemon-reload
systemctl enable --now ${units.join(' ')}
${hasGateway ? gatewayScript(cluster) : ''}
# After a power failure, the nodes need the package, the keys and the units as well as their data.
[ -n "$DESTDIR" ] || sync
${startReport([...units, ...(hasGateway ? [`dtp-${cluster}-gateway`] : [])])}`;
}

/** A folder that was generated anew has another key under the same name. A rotation may rename the installed key. */
function masterKeyGuard(names: readonly string[]): string {
  if (names.length === 0) return '';
  const words = names.map(shellWord).join(' ');
  return `for key in ${words}; do
  [ -f "$config/$key" ] || continue
  for new in ${words}; do
    if [ "$(sha256sum <"$new")" = "$(sha256sum <"$config/$key")" ]; then continue 2; fi
  done
  echo "Nothing was installed, because that would overwrite the master key $config/$key with another one." >&2
  echo "Use the folder of the installed cluster. If no data or backup needs that key, move it away." >&2
  exit 1
done
`;
}

const startReport = (units: readonly string[]): string => `
# systemctl reports success as soon as a process exists, so wait until each service listens or exits.
code=0
waited=0
for unit in ${units.join(' ')}; do
  run=$(systemctl show --value --property InvocationID "$unit")
  while :; do
    state=$(systemctl show --value --property SubState "$unit")
    [ "$(systemctl show --value --property InvocationID "$unit")" = "$run" ] || state=failed
    case $state in
      running) ;;
      failed* | dead* | auto-restart* | stop* | final*)
        echo "$unit did not start. Its log ends with:" >&2
        journalctl --unit "$unit" --lines 20 --output cat --no-pager >&2
        code=1
        break ;;
      # systemd is not running, as in the build of an image.
      *) break ;;
    esac
    if journalctl --output cat "_SYSTEMD_INVOCATION_ID=$run" | grep -Eq '"msg":"(ready|listening)"'; then
      echo "$unit is running."
      break
    fi
    if [ $waited -ge 30 ]; then
      echo "$unit has a process, but has not logged that it is ready. See: journalctl -u $unit"
      break
    fi
    waited=$((waited + 1))
    sleep 1
  done
done
exit $code
`;

function filesOfGateway(deployment: Deployment, host: string): GeneratedFile[] {
  const { cluster } = deployment.config.view;
  const content = `# Written by dtp init --for systemd. Put your own changes into a drop-in: systemctl edit dtp-${cluster}-gateway
[Unit]
Description=dtp-cluster gateway of ${cluster}
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0

[Service]
Type=exec
# This user cannot read the nodes' keys and data.
User=dtp-gateway
WorkingDirectory=${configFolder(cluster)}/gateway
# May set GATEWAY_ARGUMENTS, such as --definitions.
EnvironmentFile=-${configFolder(cluster)}/gateway/gateway.env
ExecStart=/usr/bin/env node ${program} ${gatewayCommand(deployment, host).join(' ')} $GATEWAY_ARGUMENTS
SyslogIdentifier=dtp-${cluster}-gateway
Restart=always
RestartSec=2
TimeoutStopSec=30
LimitNOFILE=65536
LimitCORE=0
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=read-only
PrivateTmp=yes
PrivateDevices=yes

[Install]
WantedBy=multi-user.target
`;
  const certificates = Object.entries(gatewayFiles(deployment)).map(([name, source]) => {
    return { name: `gateway/${name}`, content: readFileSync(source), isSecret: name.endsWith('.key') };
  });
  return [{ name: `dtp-${cluster}-gateway.service`, content }, ...certificates];
}

const gatewayScript = (cluster: string): string => `
id dtp-gateway >/dev/null 2>&1 || useradd --system --user-group --no-create-home --shell /usr/sbin/nologin dtp-gateway
install -d -m 755 "$config/gateway"
install -m 640 gateway/* "$config/gateway"
chown root:dtp-gateway "$config"/gateway/*
install -m 644 dtp-${cluster}-gateway.service "$DESTDIR/etc/systemd/system"
systemctl daemon-reload
systemctl enable --now dtp-${cluster}-gateway
`;
