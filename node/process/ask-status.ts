/** Requests one member's status, as a client would. */
import type { Environment } from '../../client/wire/environment.ts';
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import { presentRelease } from '../../client/wire/release.ts';
import { validateView } from '../../client/wire/placement/view-check.ts';
import type { View } from '../../client/wire/placement/view.ts';
import { dialMember } from '../healing/ask-member.ts';

export interface MemberStatus {
  readonly id: string;
  readonly doubtful: { readonly why: string } | null;
  readonly view: View;
  readonly line?: string | null;
  readonly clusterIdentity?: string | null;
}

/** Null if the member does not respond. 0.1.0 nodes speak only protocol version 1, whose views list no replicas. */
export async function askStatus(environment: Environment, url: string): Promise<MemberStatus | null> {
  return (await askIn(presentRelease.protocolVersion, environment, url)) ?? askIn(1, environment, url);
}

function askIn(version: number, environment: Environment, url: string): Promise<MemberStatus | null> {
  return new Promise((resolve) => {
    dialMember(environment, url, {
      version,
      opened: (session) => session.send([Tag.status, 1]),
      received: (session, message) => {
        if (message[0] !== Tag.statusIs) return;
        const view = validateView(fieldsOf(session.welcome).view);
        if (typeof view !== 'string') resolve({ ...(fieldsOf(message).status as MemberStatus), view });
        session.close('the status was received');
      },
      closed: () => resolve(null),
    });
  });
}
