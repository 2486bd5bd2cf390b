/** Checks that a cluster has the encryption and the audit log that a program has asked `open` for. Only its configuration can set them. */
import type { Router } from '../connection/routing.ts';
import type { AuditSettings } from '../formats/audit/settings.ts';
import { DtpError } from '../wire/errors.ts';
import { addNames } from '../wire/messages/fields.ts';
import { Tag } from '../wire/messages/messages.ts';
import { statusInquiry, statusOfMembers, type NodeStatus } from './status.ts';

interface Safeguards {
  readonly encrypts: boolean;
  readonly audit: AuditSettings | null | undefined;
}

const earlierNodes = 'If they are of a release before 0.8.0, upgrade them first.';

/** Rejects unless every node that answers has them. */
export async function checkSafeguards(router: Router, { encrypts, audit }: Safeguards): Promise<void> {
  if (!encrypts && !audit) return;
  const refusal = (argument: string, what: string, advice: string): DtpError =>
    new DtpError('invalid-argument', `open: the option ${argument} cannot be met, because ${what}. ${advice}`, {
      argument,
      advice,
    });
  const nodes = await askNodes(router, audit?.writes ?? []).catch((error: unknown) => {
    if (!(error instanceof DtpError) || error.code !== 'not-allowed') throw error;
    throw refusal(encrypts ? 'encryption' : 'audit', 'the nodes do not tell this user their settings', earlierNodes);
  });
  const demand = (argument: string, lack: string, advice: string, has: (node: NodeStatus) => boolean): void => {
    const lacking = nodes.filter((node) => !has(node)).map(({ id }) => id);
    if (lacking.length > 0) throw refusal(argument, `${lack} on ${lacking.join(', ')}`, advice);
  };
  if (encrypts)
    demand(
      'encryption',
      'values are stored in plain text',
      'Set "encryption" in the configuration of all nodes. To encrypt only backups, pass the key in their options instead.',
      (node) => node.encryption !== undefined,
    );
  if (!audit) return;
  const advice = 'Give all nodes the same "audit" in their configuration.';
  demand('audit', 'there is no audit log', advice, (node) => node['audit'] !== undefined);
  if (audit.writes.length > 0)
    demand(
      'audit',
      'the audit log does not confirm that it records those writes',
      `${advice} ${earlierNodes}`,
      (node) => node['auditsWrites'] === true,
    );
}

/** A node before 0.8.0 answers with its whole status, if the user may see that. */
async function askNodes(router: Router, prefixes: AuditSettings['writes']): Promise<NodeStatus[]> {
  const members = await statusOfMembers(
    router,
    { timeoutMs: Math.min(router.settings.timeoutMs, router.settings.connectTimeoutMs) },
    { ...statusInquiry, message: (request) => addNames([Tag.status, request], { safeguards: [...prefixes] }) },
  );
  const nodes = members.filter(({ reachable }) => reachable);
  if (nodes.length > 0) return nodes;
  throw new DtpError('unreachable', `No node has reported its settings: ${router.describeNodes()}.`);
}
