/**
 * Of the Node.js that runs a node, for whoever starts one in another way than by `dtp node` and `dtp up`, which set them.
 *
 * What a transaction leaves in memory lives for some milliseconds: of a young generation as small as the default, 16 MiB, much is still alive
 * at each collection and is copied, twice. And collections are made by one thread: several would wait for each other to be
 * scheduled, where processors have more than one process to run.
 *
 * V8 counts new buffers against the limit of the old generation, which is otherwise little more than a node's live heap. Large values
 * would then start a full collection several times a second. The initial size is also a lower bound on that limit. It is about twice
 * the heap of a node whose caches are full, so that collections do not become more frequent as they fill.
 *
 * V8 gets one background thread. On a small machine, its usual four keep the event loop from running during a full collection.
 */
export const nodeFlags: readonly string[] = [
  '--max-semi-space-size=32',
  '--no-parallel-scavenge',
  '--initial-old-space-size=224',
  '--v8-pool-size=1',
];
