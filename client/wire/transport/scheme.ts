/**
 * TLS is a setting of the dialling side, not part of a node's address: stored views and address comparisons always use
 * `ws://`. A cluster can therefore turn TLS on or off without a membership change.
 */
import type { View } from '../placement/view.ts';

export const isTlsUrl = (url: string): boolean => /^\s*wss:/i.test(url);

export const withScheme = (url: string, isTls: boolean): string => url.replace(/^wss?:/i, isTls ? 'wss:' : 'ws:');

/** The view as sent to a client: one that connected with TLS gets TLS addresses for the other members. */
export function viewOver(view: View, { isTls }: { readonly isTls: boolean }): View {
  return isTls
    ? { ...view, members: view.members.map((member) => ({ ...member, url: withScheme(member.url, true) })) }
    : view;
}

/** Views store every address with `ws://`. Text shows the scheme with which the nodes are reached. */
export function withSchemeOf(nodes: readonly { readonly url: string }[], text: string): string {
  return nodes.some(({ url }) => isTlsUrl(url)) ? text.replaceAll('ws://', 'wss://') : text;
}
