/**
 * The constants of the adaptive mechanisms. None of them affects safety.
 *
 * Each row has the value, and then the range from which simulated runs draw another one (test/sim/plan/knobs.ts). If
 * all three are whole numbers, so is the drawn one. Read a value where it is used, because a copy would not vary.
 */
export const knobTable = {
  pauses: {
    /** Longer than any normal operation of a node, and than the ticks of an idle embedded node. */
    standstillMs: [750, 650, 900],
  },
  delays: {
    /** Eight heartbeats leave time to report a change, and to react within two seconds. */
    windowPeriods: [7.7, 5, 10],
    /** Fewer samples cannot tell a slow link, disk or replica from a pause. */
    samplesMin: [3, 2, 5],
    /** Queueing varies about as much as it delays, so it explains this multiple of the samples' spread. */
    queueingFactor: [3, 2, 5],
    /** A slow link must be noticed although it is also erratic. */
    queueingMsMax: [40, 20, 80],
    /** A delay that returns is believed to be over only after a hold, which doubles each time (as in RFC 2439). */
    holdMsMin: [2_000, 500, 4_000],
    /** A repaired link is used again within this time. After twice as long, its past is forgotten. */
    holdMsMax: [30_000, 5_000, 40_000],
    /** Each new report goes to all sessions, so it ignores smaller changes. */
    changeMs: [0.5, 0.2, 1],
    /** Shorter delays need no operator. */
    reportedAfterMs: [3_000, 1_000, 6_000],
    /** After a day, a link's new round trip is its usual one, because the node may have moved. */
    usualAfterMs: [86_400_000, 10_000, 86_400_000],
  },
  routes: {
    /** A node must be quicker by more than the noise within one site to get the calls. */
    advantageMs: [0.2, 0.1, 1],
    /** The noise of a long link grows with its round trip. */
    advantageShare: [0.06, 0.03, 0.2],
    /** Of two bad nodes, one must be useless for so much more of the time, because that measure swings with each pause. */
    advantagePercent: [20, 10, 40],
    /** The flushes of healthy disks differ by this much for seconds at a time. */
    flushNoiseMs: [3, 1, 6],
    /** A vote often waits for the end of an earlier flush. */
    flushesPerVote: [1.5, 1, 2],
    /** A read waits this much longer before it also asks an avoided replica, which it would otherwise flood. */
    hedgeToAvoidedMs: [250, 50, 400],
  },
  votes: {
    /** Older samples are dropped, so that a change in either direction shows within this time. */
    windowMs: [1_000, 500, 2_000],
    /** Samples are summarized in slots of this length, which bounds memory and work under load. */
    slotMs: [125, 50, 250],
    /** The last votes get this multiple of a majority's time, because a second round also costs flushes. */
    waitFactor: [2, 1, 4],
    /** A smaller gain is not worth the extra flushes of another path. */
    gainMs: [0.05, 0, 0.5],
    /** The same for long times. Reports of delays are no more precise either. */
    gainShare: [0.05, 0.02, 0.2],
  },
  late: {
    /** An answer or a flush may take as long as a garbage collection. */
    msMin: [200, 150, 300],
    /** An overloaded node queues its admitted requests on purpose. */
    msMinInOverload: [400, 300, 600],
    /** A late one also takes this many times the typical delay, because what all share is no member's fault. */
    factor: [4, 3, 6],
    /** A standing queue looks like distance, so no more than the round trip of a satellite link is excused. */
    distanceMsMax: [800, 400, 1_000],
  },
  lag: {
    /** A prompt acknowledgement comes well before a replica would start a recovery. */
    shareOfRecoveryDelay: [0.4, 0.2, 0.6],
    /** It gets at least so many ticks, because an outcome may wait a tick for its flush. */
    ticksMin: [8, 4, 12],
    /** With the usual limit, this covers one flush of two seconds. Waiting a pause out costs less than a repair. */
    pauseMsMax: [1_600, 0, 2_000],
    /** The first window is this share of the backlog, so that the queue drains but a busy replica starts near its rate. */
    firstWindowShare: [0.25, 0.05, 0.5],
    /** Queued writes are discarded only at this multiple of the limit, because reconnecting disturbs calls. */
    stuckFactor: [5, 3, 8],
    /** The smallest window. Such a backlog costs nothing, and a short outage of a quiet cluster leaves one. */
    bytesMin: [1_024, 256, 4_096],
    /** The largest window, and the largest backlog for which a pause is excused: a quarter of what a session may queue. */
    bytesMax: [16_777_216, 65_536, 16_777_216],
    /** Fewer queued writes cross even a narrow link sooner than a new session would open. */
    stuckBytes: [16_384, 4_096, 65_536],
    /** A replica must keep up this long before it votes again, so that a slow one fills its window first. */
    probationMs: [2_000, 500, 4_000],
    /** Each notice of missed commits starts a repair. */
    noticeIntervalMs: [1_000, 500, 1_500],
  },
  health: {
    /** Half of the shortest delay that counts as late. */
    lookIntervalMs: [100, 50, 150],
    /** The time constant of the moving average. One pause of two seconds leaves a member healthy. */
    memoryMs: [4_000, 2_000, 6_000],
    /** An unhealthy member is useless most of the time. */
    unhealthyBelow: [0.5, 0.4, 0.6],
    /** The gap keeps calls from going back and forth. */
    healthyAbove: [0.8, 0.7, 0.9],
    /** A member that has restarted is as good as new, unless it keeps doing so. */
    outagesForgiven: [2, 1, 4],
    /** Restarts that are further apart are no crash loop. */
    outagesForgottenAfterMs: [30_000, 15_000, 60_000],
    /** No busy disk takes this many times the limit for a late flush, so the journal hangs. */
    journalHangFactor: [25, 15, 40],
    /** The same for the table, whose writes can have megabytes. */
    tableHangFactor: [150, 100, 200],
    /** An uneven share of the load does not make one replica this many times slower than another. */
    unevenLoadFactor: [50, 25, 100],
    /** Overload comes in waves, and its backlog outlasts it. */
    overloadLastsMs: [10_000, 5_000, 15_000],
    /** A node probes its idle disk and reports changed shares this rarely, because neither is urgent. */
    refreshMs: [5_000, 2_000, 6_000],
  },
  stepAside: {
    /** Covers several periods of a processor quota. */
    windowMs: [1_000, 500, 1_500],
    /** A node must stall in half of so many windows. One long pause fills only one. */
    windows: [6, 4, 8],
    /** Garbage collection takes less of a window. */
    stalledShareMin: [0.08, 0.04, 0.2],
    /** Equal nodes differ by less: a coordinator is about twice as busy as the other replicas. */
    ratio: [2.5, 2, 4],
    /** In percent of a core. Below this, background work decides which node is the busiest. */
    busyLead: [20, 10, 30],
    /** Calls stay away this long after the last sign of the cause, so that they do not go back and forth. */
    holdMs: [5_000, 2_000, 10_000],
    /** The other nodes need this long to report their share of a new load. */
    weakAfterMs: [1_500, 1_000, 4_000],
    /** Only calls show whether a node is still weak, and they suffer if it is. */
    weakMs: [60_000, 5_000, 60_000],
    /** If the overload has followed the calls, another trial would only disturb them. */
    retryMs: [600_000, 10_000, 600_000],
    /** A test of a link sends the traffic of so much time: far more than a round trip, and too little to make a peer late. */
    testMs: [100, 75, 150],
    /** No trial sends calls to another region. */
    distanceMsMax: [10, 5, 50],
  },
  sharing: {
    /** On long links, a longer wait for a round costs callers more than it saves processor time. */
    roundMsMax: [40, 10, 80],
    /** The resolution of timers. */
    roundMsMin: [2, 1, 4],
    /** Callers that take longer to return are not waiting in a loop. */
    callersMsMax: [4, 2, 8],
    /** The next round waits for this share of the callers that were just answered, because some never return. */
    callersShare: [0.75, 0.5, 1],
    /** A larger round would gain little more. */
    transactionsMax: [512, 64, 1_024],
    /** A prepare that follows an outcome this soon can carry it, and hardly prolongs its locks. */
    promptMs: [2, 1, 2],
    /** Longer than `promptMs`, so that the timer of held outcomes wakes the process less often than transactions do. */
    holdMsMax: [3, 3, 6],
    /** Keys move to one coordinator after so many conflicts. With fewer, chance would tie all keys together. */
    meetingsMin: [3, 2, 6],
    /** Conflicts that are further apart cost less than the move. */
    meetingsWindowMs: [1_000, 500, 2_000],
  },
  window: {
    /** A new window holds what even a narrow link carries within a second. */
    firstBytes: [24_576, 16_384, 32_768],
    /** The most that a window takes at once after a pause, because the capacity may have fallen meanwhile. */
    idleBytesMax: [65_536, 32_768, 98_304],
    /** Such a request may fill the last gap of a window. Adding it in each round trip evens out competing windows. */
    smallCost: [2_048, 1_024, 4_096],
    /** Faster growth would overshoot the capacity by seconds of work. */
    gainMax: [4, 2, 6],
    /** Sooner after congestion, a jump in the delay is probably its next wave. */
    calmAfterMs: [4_000, 2_000, 8_000],
    /** A commit can take two rounds, and each can wait for an earlier flush. */
    latencyFactor: [4, 3, 5],
    /** A page takes one round trip, which varies. It occupies the link for the rest of its target, and heartbeats wait. */
    pageLatencyFactor: [1.5, 1.25, 2],
    /** Requests that enter within this time probably share a batch. */
    togetherMs: [5, 2, 10],
    /** A delay that may be a queue raises the target by at most this much. */
    slackMsMax: [200, 100, 300],
    /** A delay that remains at the smallest window may come from a checkpoint, which lasts about this long. */
    memoryMs: [2_000, 1_000, 4_000],
  },
  wideStart: {
    /** The bytes that an ordinary link carries in a millisecond. */
    perDistanceMs: [8_000, 2_000, 12_000],
    /** The same for an ordinary disk, which may be the cause of any other latency. */
    perLatencyMs: [2_000, 1_000, 4_000],
    /** Growth reaches the largest window from here in two rounds. */
    bytesMax: [1_048_576, 262_144, 2_097_152],
    /** A wide start is a guess. Even at this rate, it must complete before the deadline. */
    worstBytesPerMs: [50, 25, 75],
    /** Usual work may count on this share of the rate that has been served, if that is more. */
    worstShare: [0.25, 0.1, 0.5],
    /** Random arrivals rarely exceed this multiple of their rate for long. */
    usualFactor: [2, 1.5, 3],
    /** There is no wide start for so long after congestion, because overload comes in waves. */
    restMs: [60_000, 10_000, 60_000],
  },
  admission: {
    /** A tenth of the time after which replicas start a recovery. */
    queueMs: [100, 50, 150],
    /** Room beside the window for about sixteen keys, so that light clients need not queue. */
    reserveCost: [4_096, 2_048, 8_192],
    /** A read this late probably waits for a lock on another replica, which this node does not see. */
    readStuckAfterMs: [500, 250, 1_000],
    /** A write this late probably waits for a lost node. */
    writeStuckAfterMs: [5_000, 3_000, 8_000],
    /** A shorter queue is a burst. The state also outlasts the queue by twice this long, so that it does not flap. */
    overloadedAfterMs: [1_000, 500, 2_000],
  },
  intake: {
    /** The intake from older clients halves with each tick that is later than this, which is most of the target. */
    lagMsMax: [75, 50, 150],
    /** Such clients must still make progress. */
    shareMin: [0.03125, 0.02, 0.1],
    /** Per punctual tick. Slow growth keeps late ticks rare. */
    growth: [1.05, 1.02, 1.2],
  },
  sending: {
    /** A call may queue for this share of its time, because a transaction makes several requests. */
    queueShare: [0.1, 0.05, 0.2],
    /** Shorter delays are noise. */
    queueMsMin: [50, 25, 75],
    /** Heartbeats share the queue, and must arrive well within a failure timeout. */
    queueMsMax: [200, 150, 250],
    /** While the node has a queue, extra heartbeats ask for its length several times per target delay. */
    pollMs: [20, 10, 40],
    /** A node that answers such a heartbeat late gets only this many further requests that it holds open. */
    heldOpenPerLatePoll: [4, 2, 8],
    /** A node needs this long to refuse a request at its deadline. */
    refusalMs: [100, 75, 150],
    /** A node that is silent for this long, beyond two round trips, does not read. */
    silenceMs: [30, 20, 60],
    /** So few requests cannot flood a silent node. */
    lightRequestsMax: [8, 4, 16],
  },
  retries: {
    /** A change of view or coordinator takes this many, which must not wait behind calls that keep failing. */
    free: [2, 2, 4],
    /** Lets all calls of a busy client retry after one short outage. */
    tokensMax: [1_000, 500, 2_000],
    /** A small part of what a node can refuse. */
    tokensPerMs: [0.2, 0.1, 0.5],
  },
  timeouts: {
    /** A commit takes up to two round trips, and the queues may double meanwhile. */
    factor: [4, 3, 8],
    /** Locks must be released eventually, however slow the nodes are. */
    msMax: [30_000, 15_000, 40_000],
  },
  singleCoordinator: {
    /** With more members, a round needs a frame for nearly every transaction, whichever node coordinates. */
    membersMax: [16, 8, 24],
    /** So many concurrent commits per member fill every node's rounds. */
    withinMax: [32, 8, 64],
    /** Commits across groups stay longer, because on several coordinators they abort one another. */
    acrossMax: [160, 64, 320],
    /** A busier processor limits the whole cluster. */
    busyShareMax: [0.85, 0.7, 0.95],
    /** A view change or a garbage collection keeps it busy for fewer windows. */
    busyWindowsMax: [3, 2, 5],
    /** The mode starts only below this fraction of each limit, so that a load near a limit does not flap. */
    margin: [0.6, 0.4, 0.8],
    /** After it has done harm, the mode stays off much longer than it took to notice that. */
    restMs: [10_000, 5_000, 20_000],
    /** Load comes in bursts, and each change of coordinators briefly makes transactions abort one another. */
    lingerMs: [30_000, 5_000, 40_000],
  },
  pairs: {
    /** Aborts are averaged over few commits, so that batches on two groups grow soon after contention has ended. */
    commits: [32, 16, 64],
    /** The fixed cost of a batch, relative to the cost of sending one member again. */
    relativeBatchCost: [0.25, 0.1, 1],
  },
  cache: {
    /** A key that was stale must be found unchanged this often, because its space's average hides a hot key. */
    penalty: [4, 1, 8],
    /** The share of stale rows is averaged over so many, so that a single one does not turn the cache off. */
    samples: [64, 16, 128],
  },
} as const satisfies Record<string, Record<string, readonly [value: number, least: number, most: number]>>;

type Knobs = { readonly [G in keyof typeof knobTable]: Readonly<Record<keyof (typeof knobTable)[G], number>> };

const valuesOf = (rows: Record<string, readonly number[]>): object =>
  Object.fromEntries(Object.entries(rows).map(([name, [value]]) => [name, value]));

export const knobs = Object.fromEntries(
  Object.entries(knobTable).map(([group, rows]) => [group, valuesOf(rows)]),
) as Knobs;
