/** What Compose and Kubernetes add to `dtp init --for`: remembered settings, added nodes, and the protection of edits. */
import { existsSync } from 'node:fs';
import path from 'node:path';
import { z } from 'zod';
import { presentRelease } from '../../wire/release.ts';
import { InputError } from '../exit-codes.ts';
import { checkMemberCount } from '../local/process-names.ts';
import type { NodeAddress } from '../../../node/config.ts';
import { backupUser } from './backup-service.ts';
import { refuseToLoseEdits } from './edits.ts';
import { issueIfMissing } from './new-cluster.ts';
import { readJson, readSettings, settingsFile, settingsIn, type Settings } from './settings.ts';
import { hostOf, type ContainerTarget, type Deployment, type Generated, type GeneratedFile } from './target.ts';

const recordFile = '.generated.json';
const recordShape = z.object({ version: z.string(), files: z.record(z.string(), z.string()) });

/** Files that were generated with unknown settings would lose their volume sizes, and reuse the IDs of former members. */
function noSettings(folder: string): Settings {
  if (!['cluster.yaml', 'compose.yaml'].some((name) => existsSync(path.join(folder, name)))) return {};
  const advice = 'Restore that file. If a release before 0.6.0 wrote the folder, first run dtp init --force of 0.7.0.';
  throw new InputError(`${folder} has no ${settingsFile}, so its settings are unknown. ${advice}`, 'refused');
}

/** `records` are the files that the next run reads. */
export async function generateContainers(
  target: ContainerTarget,
  given: Deployment,
  generate: (deployment: Deployment) => Generated,
): Promise<Generated & { records: GeneratedFile[] }> {
  const { folder, file, options } = given;
  const before = readSettings(folder) ?? noSettings(folder);
  const record = readJson(path.join(folder, recordFile), recordShape);
  const chosen = {
    ...before,
    ...(options.memory !== undefined && { memoryRequest: undefined }),
    ...settingsIn(options),
  };
  const joining = joiningNodes(target, { ...given, settings: chosen });
  const usedIds = [...new Set([...(before.usedIds ?? []), ...[...file.nodes, ...joining].map(({ id }) => id)])];
  const settings = { ...chosen, joining, usedIds };
  const deployment = { ...given, settings };
  for (const { id, url } of joining) await issueIfMissing(deployment, 'node', id, [hostOf(url)]);
  if (settings.backup) await issueIfMissing(deployment, 'user', backupUser, []);
  const generated = generate(deployment);
  if (options.discardEdits !== true) refuseToLoseEdits(folder, generated.files, record?.files ?? {});
  const { version } = presentRelease;
  const files = {
    ...record?.files,
    ...Object.fromEntries(generated.files.map(({ name, content }) => [name, content])),
  };
  // Once the configuration lists all members, it decides their number.
  const listed = file.nodes.length / new Set(file.nodes.map(({ url }) => hostOf(url))).size;
  const stored = { ...settings, processes: settings.processes === listed ? undefined : settings.processes };
  const records = Object.entries({ [settingsFile]: stored, [recordFile]: { version, files } });
  return {
    ...generated,
    warnings: [...generated.warnings, ...warningsOf(deployment, before, record?.version !== version)],
    records: records.map(([name, content]) => ({ name, content: `${JSON.stringify(content, null, 2)}\n` })),
  };
}

/** A node enters the configuration only after its join. Until then, the members could not start with a file that lists it. */
function joiningNodes(target: ContainerTarget, deployment: Deployment): NodeAddress[] {
  const { file, settings, options } = deployment;
  const hostsOf = (nodes: readonly NodeAddress[]): string[] => [...new Set(nodes.map(({ url }) => hostOf(url)))];
  const listed = hostsOf(file.nodes);
  const joining = (settings.joining ?? []).filter(({ url }) => !listed.includes(hostOf(url)));
  if (options.scale === undefined) return joining;
  if (options.scale < listed.length) {
    const advice = 'To remove a node, run dtp drain and dtp change --write-config, and then generate the files again.';
    throw new InputError(`--scale ${options.scale}: ${file.file} needs ${listed.length}. ${advice}`, 'refused');
  }
  const isUsed = (id: string): boolean =>
    [...file.nodes, ...joining].some((node) => node.id === id) || settings.usedIds?.includes(id) === true;
  for (let at = listed.length + hostsOf(joining).length; at < options.scale; at++)
    joining.push(...target.added(deployment, at, isUsed));
  checkMemberCount(file.nodes.length + joining.length);
  const kept = hostsOf(joining).slice(0, options.scale - listed.length);
  return joining.filter(({ url }) => kept.includes(hostOf(url)));
}

function* warningsOf({ folder, file, settings }: Deployment, before: Settings, isUpgrade: boolean): Generator<string> {
  const { joining = [], image } = settings;
  if (joining.length > 0)
    yield `After the join of ${joining.map(({ id }) => id).join(', ')}, run dtp change --write-config and generate the files again.`;
  for (const { id } of before.joining ?? []) {
    if (![...file.nodes, ...joining].some((node) => node.id === id))
      yield `These files do not run ${id}. If it has joined, drain it before you apply them.`;
  }
  if (isUpgrade && image !== undefined && image === before.image)
    yield `The image is still ${image}. To upgrade the pods to ${presentRelease.version}, choose a new tag with --image.`;
  const isResized = (['storage', 'storageClass', 'backupStorage'] as const).some(
    (each) => settings[each] !== before[each],
  );
  if (isResized && existsSync(path.join(folder, 'cluster.yaml')))
    yield 'Kubernetes refuses other volume settings for a StatefulSet that exists. See "Larger volumes" in docs/containers.md.';
}
