/**
 * CCM for many short messages at once. A call into OpenSSL costs more than the AES of a whole row, so one call makes
 * all key streams, and each further call advances every CBC-MAC by one block.
 */
import {
  blockBytes,
  blocksFor,
  CcmBlocks,
  formattingBytes,
  hasTag,
  mask,
  tagBytes,
  type OpenContext,
} from './ccm-blocks.ts';

export interface Message {
  readonly nonce: number;
  readonly plain: Uint8Array;
  readonly associated: Uint8Array;
  /** Ends with the ciphertext and the tag. */
  readonly stored: Uint8Array;
}

/** Fewer messages need fewer calls one by one. */
export const batchLength = { least: 12, most: 128 } as const;
/** Of a message and its associated data. */
export const batchedBytesMax = 384;

const laneBytes = batchedBytesMax + formattingBytes;
const blocks = new CcmBlocks(batchLength.most * laneBytes);
const inputWords = new Int32Array(blocks.bytes.buffer);
const laneBlocks = new Uint8Array(batchLength.most);
const macs = new Uint8Array(batchLength.most * blockBytes);
const macWords = new Int32Array(macs.buffer);
const step = new Uint8Array(macs.length);
const stepWords = new Int32Array(step.buffer);

const streamBytesOf = ({ plain }: Message): number => blockBytes * (1 + blocksFor(plain.length));

/** Fills `stored` from `plain`. */
export function encryptBatch(ecb: OpenContext, messages: readonly Message[]): void {
  const stream = keyStreams(ecb, messages);
  computeMacs(ecb, messages);
  for (let lane = 0, at = 0; lane < messages.length; at += streamBytesOf(messages[lane++] as Message)) {
    const { plain, stored } = messages[lane] as Message;
    const tagAt = stored.length - tagBytes;
    mask(stored, tagAt - plain.length, plain, 0, stream, at + blockBytes, plain.length);
    mask(stored, tagAt, macs, lane * blockBytes, stream, at, tagBytes);
  }
}

/** Fills `plain` from `stored`. Returns whether each message is authentic. */
export function decryptBatch(ecb: OpenContext, messages: readonly Message[]): boolean[] {
  const stream = keyStreams(ecb, messages);
  const starts: number[] = [];
  for (let lane = 0, at = 0; lane < messages.length; at += streamBytesOf(messages[lane++] as Message)) {
    const { plain, stored } = messages[lane] as Message;
    mask(plain, 0, stored, stored.length - tagBytes - plain.length, stream, at + blockBytes, plain.length);
    starts.push(at);
  }
  computeMacs(ecb, messages);
  return messages.map(({ stored }, lane) => hasTag(stored, macs, lane * blockBytes, stream, starts[lane] as number));
}

function keyStreams(ecb: OpenContext, messages: readonly Message[]): Buffer {
  let end = 0;
  for (const { nonce, plain } of messages) end = blocks.writeCounters(end, nonce, plain.length);
  return ecb.update(blocks.bytes.subarray(0, end));
}

/** Leaves one block for each message in `macs`. */
function computeMacs(ecb: OpenContext, messages: readonly Message[]): void {
  const lanes = messages.length;
  let steps = 0;
  for (let lane = 0; lane < lanes; lane++) {
    const { nonce, plain, associated } = messages[lane] as Message;
    const count = (blocks.writeMacInput(lane * laneBytes, nonce, plain, associated) - lane * laneBytes) / blockBytes;
    laneBlocks[lane] = count;
    steps = Math.max(steps, count);
  }
  const input = step.subarray(0, lanes * blockBytes);
  input.fill(0);
  for (let block = 0; block < steps; block++) {
    // A lane whose message has ended goes on with stale input, and its output is ignored.
    for (let lane = 0, to = 0; lane < lanes; lane++) {
      const from = (lane * laneBytes + block * blockBytes) >> 2;
      for (let word = 0; word < 4; word++, to++)
        stepWords[to] = (stepWords[to] as number) ^ (inputWords[from + word] as number);
    }
    input.set(ecb.update(input));
    for (let lane = 0; lane < lanes; lane++) {
      if (laneBlocks[lane] !== block + 1) continue;
      for (let word = 4 * lane; word < 4 * lane + 4; word++) macWords[word] = stepWords[word] as number;
    }
  }
}
