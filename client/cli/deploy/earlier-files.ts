/** Reads a folder of 0.3.0 to 0.5.0, which stored neither its settings nor what it had generated. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { linesOf, textIn, type Original } from './edits.ts';
import { scrapeFile } from './prometheus.ts';
import { isSetting, type Settings } from './settings.ts';
import type { GeneratedFile } from './target.ts';

/** The settings that the files show. A value that is no valid setting counts as an edit. */
export function settingsOfFiles(folder: string): Settings {
  const lines = ['cluster.yaml', 'compose.yaml'].flatMap((name) => linesOf(name, textIn(folder, name) ?? ''));
  const find = (pattern: RegExp, usual?: string): string | undefined => {
    const value = pattern.exec(lines.join('\n'))?.[1];
    return value === usual ? undefined : value;
  };
  const processes = Number(find(/ --processes (\d+)/) ?? 1);
  const memory = find(/\[node\].resources.limits.memory: (.*)/, `${2 * processes}Gi`);
  const found = {
    image: find(/\[node\].image: (?!dtp-cluster:0\.\d\.0$)(.*)/m),
    port: Number(find(/\.ports\[\]: 127.0.0.1:(\d+):/)),
    processes: processes > 1 ? processes : undefined,
    storage: find(/requests.storage: (.*)/),
    storageClass: find(/storageClassName: (.*)/),
    cpus: find(/\[node\].resources.requests.cpu: (.*)/, `${processes}`),
    memory,
    memoryRequest: find(/\[node\].resources.requests.memory: (.*)/, memory ?? `${processes}Gi`),
  };
  return Object.fromEntries(
    Object.entries(found).filter(([name, value]) => value !== undefined && isSetting(name, value)),
  );
}

/** Only its certificate shows a member that was drained. */
export function idsOfCertificates(folder: string): string[] {
  const certs = path.join(folder, 'certs');
  return (existsSync(certs) ? readdirSync(certs) : []).flatMap((name) => /^([^.]*\d)\.pem$/.exec(name)?.[1] ?? []);
}

/** Lines that only those releases wrote, or that depend on who generated the files and where. */
const formerLines = [
  /^# Written by dtp init .* kubectl apply -k \.$/,
  /\.image: dtp-cluster:0\.\d\.0$/,
  /^FROM node:22-bookworm-slim$/,
  /: \S+\) exec dtp node --id "\$POD" --listen :\d+ \S+ \/data --json( --(processes|url|join|machine) \S+| --no-url-check)* ;;$/,
  /\.(test|exec\.command)\[\]: (node|-e|fetch\('http.*|Promise\.all\(\["http.*)$/,
  /\.livenessProbe\.failureThreshold: 6$/,
  /\[node\]\.readinessProbe\.httpGet\.path: \/readyz$/,
  /\.ulimits\.nofile: 65536$/,
  /\.user: \$\{DTP_CONTAINER_USER:-\d+:\d+\}$/,
  /\.additional_contexts\.dtp-cluster: /,
];

/** Lines that those releases lack, or have in another form. */
const laterLines = [
  /^ConfigMap\.|\[members\]|\.env\[DTP_|\.initialDelaySeconds:|\.labels\.dtp-cluster\./,
  /\.(image|user|dtp-cluster|test\[\]|exec\.command\[\]|livenessProbe\.failureThreshold): /,
  /\[node\]\.(command\[\]|readinessProbe\.httpGet\.path): /,
  /^FROM |^# With 1, a member|^ENV DTP_REQUIRE_MEMORY=|^# For roles of|^RUN npm install --prefix \/opt /,
];

/** Lines that 0.3.0 lacks too. */
const linesSinceFourth = /^# Written by dtp init |\.(ulimits\.core|unhealthyPodEvictionPolicy|updateStrategy\.type): /;

/** The digests of their Dockerfile, update.sh and prometheus-alerts.yaml, without the lines that depend on the cluster. */
const formerDigests: readonly string[] = [
  '6b97a3ba38176d6b',
  'e3ffed8ff6ec139a',
  'c306a933c68819d9',
  '144dd304b24141bb',
  '2d629b2e8c6c1cb3',
  '60043b1f47c749bc',
];

function digestOf(lines: readonly string[]): string {
  const constant = lines.filter((line) => !/^name(space)?=|dtp status --json|evacuatedone|absent\(up\{job=/.test(line));
  return createHash('sha256').update(constant.join('\n')).digest('hex').slice(0, 16);
}

/** The containers or pods that the configuration listed when these files were generated. */
function hostsIn(read: (name: string) => string): string[] {
  const pods = /(\S+)\) exec dtp node/.exec(read('cluster.yaml'))?.[1]?.split('|');
  return (
    pods ?? linesOf(scrapeFile, read(scrapeFile)).flatMap((line) => /\.targets\[\]: (.*):\d+$/.exec(line)?.[1] ?? [])
  );
}

/** `files` are those that this release generates from `settingsOfFiles`. The configuration may have other members by now. */
export function originalOfEarlier(folder: string, files: readonly GeneratedFile[]): Original {
  const matches = (patterns: readonly RegExp[], line: string): boolean => patterns.some((each) => each.test(line));
  const presentText = (name: string): string => textIn(folder, name) ?? '';
  const generatedText = (name: string): string => files.find((each) => each.name === name)?.content.toString() ?? '';
  const isThird = presentText('Dockerfile').includes('npm pkg delete devDependencies');
  const later = isThird ? [...laterLines, linesSinceFourth] : laterLines;
  const before = hostsIn(presentText);
  const after = hostsIn(generatedText);
  const isOnlyOf = (hosts: string[], others: string[], line: string): boolean => {
    const id = /(?:^services\.|: certs\/|\.targets\[\]: )([\w-]+)[.:]/.exec(line)?.[1] ?? '';
    const isOn = (host: string): boolean => id === host || id.startsWith(`${host}-`);
    // A container that joins was added by the user.
    return hosts.some(isOn) && !others.some(isOn) && !line.endsWith('--join');
  };
  return (name, present) => {
    if (formerDigests.includes(digestOf(present))) return present;
    const generated = linesOf(name, generatedText(name)).map((line) =>
      line.replace(/(?<=^StatefulSet.spec.replicas: )\d+/, `${before.length}`),
    );
    return [
      ...generated.filter((line) => present.includes(line) || !(matches(later, line) || isOnlyOf(after, before, line))),
      ...present.filter((line) => matches(formerLines, line) || isOnlyOf(before, after, line)),
    ];
  };
}
