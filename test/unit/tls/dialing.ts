/** Dials as our clients do, but shows what they would refuse to show. */
import { createSecureContext } from 'node:tls';
import type { TlsDialing } from '../../../client/wire/tls/dial.ts';
import type { Files } from './authority.ts';

export function showing({ authority: ca, certificate: cert, key }: Partial<Files>, allowPlain = false): TlsDialing {
  const context = createSecureContext({ ca, cert, key });
  return { context: () => context, allowPlain };
}
