/** One life of a series: machines write, idle, pause, crash, overlap, and are copied, restored and drilled, under faults. */
import assert from 'node:assert/strict';
import { BackupFault, TargetFault } from '../../../client/backup/fault.ts';
import { restoreFrom } from '../../../client/backup/restore/cluster.ts';
import { backUp } from '../../../client/backup/run.ts';
import { takeOver } from '../../../client/backup/stream/handover.ts';
import { pickMoment } from '../../../client/backup/stream/pick.ts';
import { parseHeartbeat, readStart, runsIn } from '../../../client/backup/stream/runs.ts';
import { queue } from '../../../client/index.ts';
import type { DtpError } from '../../../client/wire/errors.ts';
import { entriesOf } from '../../unit/backup/scene.ts';
import { Application } from './application.ts';
import { newSite, type Site } from './machine.ts';
import { correctClock, deployTogether, visit, type Stage } from './restore-steps.ts';
import { includes, Truth, type State } from './truth.ts';

const keepForMs = 45_000;
/** The default limit of the lag, below which it is reported rarely, and the time that a report takes. */
const lagSlackMs = 2_000;
/** After a restart, versions are up to a second ahead of the clock. */
const clockSlackMs = 1_100;
const keys = [...'abcdefgh'];
const mails = queue('mails');

export class Life {
  readonly #site: Site;
  readonly #truth: Truth;
  readonly #machines: Application[] = [];
  readonly #story: string[] = [];
  readonly #settings: Record<string, number>;
  readonly #faults: Record<'clocks' | 'store' | 'delays' | 'files', boolean>;
  /** The moments that have been restorable. */
  readonly #moments: { state: State; atMs: number; version: number; run: string }[] = [];
  readonly #drilled = new Set<State>();
  /** The writes that a new owner has started without, after a warning. */
  readonly #passedOver = new Set<State>();
  /** The first write also enqueues a job, which no worker takes. */
  readonly #hasWork: boolean;
  #newest: State;
  #hasLostFile = false;

  constructor(seed: number) {
    this.#site = newSite(seed);
    const { random } = this.#site.world;
    this.#truth = new Truth(this.#site.store.series);
    this.#newest = this.#truth.states[0];
    this.#hasWork = [0, 4].includes(seed % 5);
    this.#faults = {
      clocks: random.chance(0.4),
      store: random.chance(0.5),
      delays: random.chance(0.5),
      files: random.chance(0.3),
    };
    const everyMs = random.pick([12_000, 12_000, 3_600_000]);
    // Format 2 costs as much for ten keys as for ten thousand.
    const format = seed % 2 === 0 ? 2 : 1;
    this.#settings = { format, everyMs, keepForMs, fullEvery: random.pick([1, 3]), chunkSegments: 3, waitMs: 70_000 };
  }

  async run(): Promise<void> {
    const { world, store } = this.#site;
    const { random } = world;
    const { clocks, files } = this.#faults;
    const steps = [
      ...[this.#idle, this.#deploy, this.#deploy, this.#restart, this.#restart, this.#copy, this.#copy],
      ...[this.#stopOne, this.#restore, this.#drill, this.#handOver, this.#extraBackup],
      ...[this.#pause, this.#pause, this.#flush, this.#closeInHaste],
      ...[this.#deployTogether, this.#deployTogether, this.#visit],
      ...(clocks ? [this.#stepClock, this.#stepClock, this.#correctClock, this.#correctClock] : []),
      ...(this.#faults.store ? [this.#outage, this.#outage] : []),
      ...(files ? [this.#loseFile, this.#loseFile] : []),
    ];
    try {
      await this.#deploy();
      await this.#write(this.#machines[0]);
      store.failureChance = this.#faults.store ? 0.05 : 0;
      store.delayMs = this.#usualDelayMs;
      for (let count = 0; count < 9; count++) {
        const step = this.#up.length === 0 && random.chance(0.6) ? this.#restart : random.pick(steps);
        this.#note(step.name);
        await step.call(this);
        await this.#work();
        await this.#check();
        const surplus = this.#up.slice(0, -2).find((each) => !each.continuous?.stream);
        if (surplus) await this.#stop(surplus);
      }
      await this.#checkMoments();
    } catch (error) {
      const lines = [...this.#story, ...this.#machines.flatMap(({ messages }) => messages)];
      error.message += `\n${lines
        .sort((a, b) => parseInt(a) - parseInt(b))
        .map((line) => line.slice(0, 150))
        .join('\n')}`;
      throw error;
    }
  }

  get #up(): Application[] {
    return this.#machines.filter(({ isUp, state }) => isUp && state);
  }

  get #owner(): Application | undefined {
    return this.#up.find(({ continuous, wasCutOff }) => continuous?.stream && !wasCutOff);
  }

  /** Some requests are slow, and some get no answer. */
  readonly #usualDelayMs = (): number => {
    const { random } = this.#site.world;
    return this.#faults.delays && random.chance(0.04) ? random.pick([300, 900, 2_500, Infinity]) : 0;
  };

  #note(text: string): void {
    this.#story.push(`${Math.round(this.#site.world.nowMs)} ${text}`);
  }

  #add(): Application {
    const { random } = this.#site.world;
    const machine = new Application(this.#site, `m${this.#machines.length}`);
    if (this.#faults.clocks) machine.host.clock.jump(random.pick([0, 0, -3_600_000, -20_000, 20_000]));
    this.#machines.push(machine);
    return machine;
  }

  /** A stopped database keeps its state. */
  #hold(machine: Application, state: State): void {
    const { nowMs } = this.#site.store;
    if (machine.holding) machine.holding.toMs = nowMs;
    // A database has its first state from the restore on, although an outage can delay the end of `open`.
    const restored = machine.holding ? undefined : machine.messages.find((line) => line.includes(': Restored '));
    const fromMs = restored ? nowMs - this.#site.world.nowMs + parseInt(restored) : nowMs;
    state.held.push((machine.holding = { fromMs, toMs: Infinity }));
    machine.state = state;
  }

  /** Resolves to false after a refusal or an outage. */
  #attempt(work: Promise<unknown>): Promise<boolean> {
    const failed = (error: Error): boolean => {
      if (!(error instanceof BackupFault || error instanceof TargetFault)) throw error;
      this.#note(`failed: ${error.message}`);
      return false;
    };
    return work.then(() => true, failed);
  }

  /** `mayBePaused`: an earlier moment was asked for. */
  async #started(
    machine: Application,
    starting: Promise<boolean> = Promise.resolve(true),
    mayBePaused = false,
  ): Promise<boolean> {
    const { settle } = this.#site;
    if (!(await settle(starting))) {
      machine.host.crash();
      return false;
    }
    this.#hold(machine, this.#truth.identify(await settle(entriesOf(machine.db))));
    this.#note(`${machine.name} serves state ${machine.state.number}`);
    const isPaused = await this.#isPaused(machine);
    if (machine.isDrill) assert.notEqual(isPaused, false, 'the work of a drill runs');
    else assert.ok(isPaused !== true || mayBePaused, 'the work of the newest state is paused');
    return true;
  }

  /** Undefined if the database has no job. */
  async #isPaused({ db }: Application): Promise<boolean | undefined> {
    if (!this.#hasWork) return undefined;
    const { paused, depth } = await this.#site.settle(db.queues.status(mails));
    return depth > 0 ? paused : undefined;
  }

  /** Resolves to whether the write was acknowledged. */
  async #write(machine: Application): Promise<boolean> {
    const { world, store, settle } = this.#site;
    const set = [world.random.pick(keys), world.random.pick(keys)];
    const deleted = world.random.pick(keys);
    const state = this.#truth.next(machine.state, set, deleted);
    const writing = machine.db.transaction((tx) => {
      for (const key of ['state', ...set]) tx.set(key, state.number);
      tx.delete(deleted);
      if (this.#hasWork && state.parent.number === 0 && !machine.isDrill) tx.enqueue(mails, 0);
    });
    const mayRefuse = (machine.isGuarded || machine.wasGuarded) && machine !== this.#owner;
    const [outcome] = await settle(Promise.allSettled([writing]));
    if (outcome.status === 'rejected') {
      const { code, definite } = outcome.reason as DtpError;
      if (!mayRefuse || !['backup-refused', 'unavailable', 'outcome-unknown'].includes(code)) throw outcome.reason;
      this.#note(`${machine.name} cannot write state ${state.number}: ${code}`);
      const found = this.#truth.identify(await settle(entriesOf(machine.db)));
      assert.ok(found === machine.state || !definite, 'a refused write has taken effect');
      this.#hold(machine, found);
      return false;
    }
    if (machine.successor) await this.#checkReturn(machine);
    this.#hold(machine, state);
    machine.writes.push({ state, atMs: store.nowMs, version: (await settle(machine.db.entry('state'))).version });
    if (machine.isDrill) this.#drilled.add(state);
    this.#note(`${machine.name} writes state ${state.number}`);
    return true;
  }

  /** A displaced owner may write again only if its successor has gone, and has stored no change. */
  async #checkReturn({ successor, state }: Application): Promise<void> {
    const found = await this.#truth.restore();
    const hasAll = includes(state, found instanceof BackupFault ? this.#newest : found);
    assert.ok(hasAll && successor !== this.#owner, 'a displaced owner has acknowledged a later write');
  }

  async #work(): Promise<void> {
    const { world } = this.#site;
    for (let count = world.random.below(4); count > 0 && this.#up.length > 0; count--) {
      await this.#write(world.random.pick(this.#up));
      await world.runFor(world.random.pick([0, 300, 2_500]));
    }
  }

  async #stop(machine: Application, isKilled = this.#site.world.random.chance(0.25)): Promise<void> {
    this.#note(`${machine.name} is ${isKilled ? 'killed' : 'closed'}`);
    if (isKilled) return machine.host.crash();
    const isOwner = machine === this.#owner;
    const isStored = await machine.close();
    const mayFail = !isOwner || this.#site.store.failureChance > 0 || this.#hasLostFile;
    assert.ok(isStored || mayFail, 'close has given up although the store is only slow');
    if (!isStored || !isOwner) return;
    await this.#expect(await this.#truth.restore(), machine.state, 'a close that resolved has lost writes');
  }

  async #stopOne(): Promise<void> {
    if (this.#up.length > 0) await this.#stop(this.#owner ?? this.#up[0]);
  }

  async #idle(): Promise<void> {
    await this.#site.world.runFor(this.#site.world.random.pick([12_000, 25_000]));
  }

  async #deploy(closedOwner?: Application): Promise<void> {
    const { world } = this.#site;
    const fresh = await this.#add().boot();
    const owner = this.#owner ?? closedOwner;
    for (const each of this.#up) if (each !== owner) await this.#stop(each);
    if (owner?.isUp && world.random.chance(0.5)) await this.#stop(owner);
    fresh.isGuarded = true;
    const opening = this.#attempt(fresh.open(this.#settings));
    if (owner?.isUp) {
      await world.runFor(1_500);
      await this.#write(owner);
      await this.#stop(owner);
    }
    const newest = await this.#truth.restore();
    const isOpen = await this.#started(fresh, opening);
    const hasWarned = fresh.messages.some((line) => line.includes('did not end cleanly'));
    const isRestored = fresh.messages.some((line) => line.includes(': Restored '));
    if (isOpen && isRestored && owner && !owner.wasCutOff)
      assert.ok(hasWarned || includes(fresh.state, owner.state), 'open lacks writes, and has not warned');
    assert.ok(isOpen || this.#faults.store || this.#hasLostFile, 'a deployment has failed without a fault');
    if (isOpen && !(newest instanceof BackupFault)) assert.ok(includes(fresh.state, newest), 'open has lost writes');
    if (isOpen && hasWarned && owner)
      for (let state = owner.state; !includes(fresh.state, state); state = state.parent) this.#passedOver.add(state);
  }

  /** What the steps in restore-steps.ts work with. */
  get #stage(): Stage {
    const owner = this.#owner;
    return {
      ...{ site: this.#site, truth: this.#truth, settings: this.#settings, owner, before: this.#newest },
      ...{ hasLostFile: this.#hasLostFile, isStoreFaulty: this.#faults.store },
      add: () => this.#add().boot(),
      write: (machine) => this.#write(machine),
      stop: (machine, isKilled) => this.#stop(machine, isKilled),
      stopOthers: async () => {
        for (const each of this.#up) if (each !== owner) await this.#stop(each);
      },
      resume: (machine) => this.#resume(machine),
      attempt: (work) => this.#attempt(work),
      started: (machine, starting) => this.#started(machine, starting),
      expect: (found, wanted, what) => this.#expect(found, wanted, what),
      isFlushed: (machine) => this.#isFlushed(machine, 60_000),
    };
  }

  readonly #deployTogether = (): Promise<void> => deployTogether(this.#stage);
  readonly #visit = (): Promise<void> => visit(this.#stage);
  readonly #correctClock = (): Promise<void> => correctClock(this.#stage);

  async #restart(): Promise<void> {
    const { random } = this.#site.world;
    const used = this.#machines.filter(({ state }) => state);
    const owner = this.#owner;
    const machine = random.chance(0.6) ? (owner ?? used.at(-1)) : random.pick(used);
    const hasRival = this.#up.length > 1;
    if (machine.isUp) await this.#stop(machine, random.chance(0.5));
    await this.#resume(machine);
    assert.ok(machine.isUp || machine !== owner || hasRival, 'the owner cannot open its own directory');
  }

  async #resume(machine: Application): Promise<void> {
    await machine.boot();
    [machine.wasCutOff, machine.successor] = [false, undefined];
    machine.wasGuarded ||= machine.isGuarded;
    machine.isGuarded = this.#site.world.random.chance(0.4);
    if (machine.isGuarded)
      return void (await this.#started(machine, this.#attempt(machine.open({ ...this.#settings, waitMs: 4_000 }))));
    machine.protect(this.#settings);
    await this.#started(machine);
  }

  /** The original may be running, as with a snapshot of its disk. */
  async #copy(): Promise<void> {
    const { world } = this.#site;
    const original = this.#owner ?? world.random.pick(this.#machines.filter(({ state }) => state));
    const copy = this.#add();
    copy.host.disk.restore(original.host.disk.image());
    copy.isDrill = original.isDrill;
    copy.wasGuarded = original.isGuarded || original.wasGuarded;
    await this.#resume(copy);
    if (!copy.isUp || !original.isUp || world.random.chance(0.4)) return;
    await this.#write(copy);
    await world.runFor(world.random.pick([2_000, 12_000]));
    await this.#stop(original);
  }

  /** The program of two calls: a restore, and then a backup to the same target. */
  async #restore(drill = false): Promise<void> {
    const { world } = this.#site;
    const machine = await this.#add().boot();
    const moment = this.#moments.length > 0 && world.random.chance(0.3) ? world.random.pick(this.#moments) : undefined;
    machine.isDrill = drill;
    const newest = this.#hasWork && moment ? await this.#truth.restore() : undefined;
    const restoring = restoreFrom(machine.raw, machine.job.target, { drill, at: moment?.version, run: moment?.run });
    if (!(await this.#started(machine, this.#attempt(restoring), moment !== undefined))) return;
    if (newest !== undefined && !drill) {
      const isEarlier = !(newest instanceof BackupFault) && !includes(machine.state, newest);
      assert.ok(!isEarlier || (await this.#isPaused(machine)) !== false, 'the work of an earlier moment runs');
      await this.#site.settle(machine.db.queues.resumeAll());
    }
    machine.protect(this.#settings);
  }

  async #drill(): Promise<void> {
    if (this.#owner && this.#site.world.random.chance(0.6)) await this.#stop(this.#owner, false);
    await this.#restore(true);
  }

  async #handOver(): Promise<void> {
    const { world, settle } = this.#site;
    const others = this.#machines.filter((each) => each.state?.number > 0 && each !== this.#owner && !each.isDrill);
    if (others.length === 0) return;
    const machine = world.random.pick(others);
    for (const each of this.#up) await this.#stop(each, false);
    await machine.boot();
    [machine.wasGuarded, machine.isGuarded] = [machine.wasGuarded || machine.isGuarded, false];
    machine.successor = undefined;
    const isOwner = await settle(this.#attempt(takeOver(machine.job)));
    this.#note(`${machine.name} takes over`);
    this.#newest = this.#truth.states[0];
    if (isOwner) await this.#expect(await this.#truth.restore(), machine.state, 'a handover has not stored the state');
    machine.protect(this.#settings);
  }

  /** The owner gets no processor time. After a minute, a new machine can take its place. */
  async #pause(): Promise<void> {
    const { world, store } = this.#site;
    const owner = this.#owner;
    if (owner === undefined) return;
    for (const each of this.#up) if (each !== owner) await this.#stop(each);
    const fresh = world.random.chance(0.6) ? await this.#add().boot() : undefined;
    const pauseMs = fresh ? 100_000 : world.random.pick([6_000, 20_000, 70_000]);
    const untilMs = world.nowMs + pauseMs;
    owner.host.process.pause(pauseMs);
    if (fresh) {
      owner.wasCutOff = fresh.isGuarded = true;
      if (await this.#started(fresh, this.#attempt(fresh.open(this.#settings))))
        if (world.random.chance(0.5)) await this.#write(fresh);
    }
    const isDisplaced = fresh?.isUp === true && fresh.continuous.stream !== undefined && world.nowMs < untilMs;
    const isDown = !fresh && world.random.chance(0.4);
    if (isDown) store.downFor.add(owner.name);
    await world.runFor(Math.max(0, untilMs - world.nowMs));
    // A store that is silent for some seconds counts as unreachable.
    const failureChance = store.failureChance;
    const delayMs = store.delayMs;
    let silent = 1;
    if (isDisplaced)
      Object.assign(store, { failureChance: 0, delayMs: () => (silent-- > 0 ? Infinity : delayMs() % 1_000 || 0) });
    const isAcknowledged = await this.#write(owner);
    Object.assign(store, { failureChance, delayMs });
    store.downFor.clear();
    assert.ok(!(isDisplaced && owner.isGuarded && isAcknowledged), 'a displaced owner has acknowledged a write');
    if (isDisplaced) assert.equal(await this.#isFlushed(owner, 5_000), false, 'a displaced owner has flushed');
    if (!isDisplaced || !owner.isGuarded) return;
    owner.successor = fresh;
    // By then, a writer that is still asking the store has given up.
    await world.runFor(11_000);
    await this.#write(owner);
  }

  async #isFlushed({ db }: Application, timeoutMs: number): Promise<boolean> {
    const [outcome] = await this.#site.settle(Promise.allSettled([db.flushBackup({ timeoutMs })]));
    if (outcome.status === 'rejected' && !outcome.reason.code?.startsWith('backup-')) throw outcome.reason;
    return outcome.status === 'fulfilled';
  }

  /** A payment, after which the machine may be lost at once. */
  async #flush(): Promise<void> {
    const { random } = this.#site.world;
    if (this.#up.length === 0) return;
    const machine = random.pick(this.#up);
    const isOwner = machine === this.#owner;
    if (!(await this.#write(machine))) return;
    const isFlushed = await this.#isFlushed(machine, isOwner ? 60_000 : 4_000);
    assert.ok(isFlushed || !isOwner, 'the owner cannot flush');
    if (!isFlushed) return;
    if (random.chance(0.5)) await this.#stop(machine, true);
    await this.#expect(await this.#truth.restore(), machine.state, 'a flush that resolved has lost writes');
  }

  /** An upload takes longer than `close` waits for progress, and arrives while the next machine starts, or later. */
  async #closeInHaste(): Promise<void> {
    const { world, store } = this.#site;
    const owner = this.#owner;
    if (owner === undefined) return;
    for (const each of this.#up) if (each !== owner) await this.#stop(each);
    const untilMs = world.nowMs + 7_000 + world.random.below(1_500);
    store.delayMs = ({ key }) => (key.endsWith('.changes') ? Math.max(0, untilMs - world.nowMs) : this.#usualDelayMs());
    await this.#write(owner);
    const isStored = await owner.close();
    store.delayMs = this.#usualDelayMs;
    if (isStored) await this.#expect(await this.#truth.restore(), owner.state, 'a close that resolved has lost writes');
    await this.#deploy(owner);
  }

  async #extraBackup(): Promise<void> {
    if (this.#owner)
      await this.#site.settle(this.#attempt(backUp(this.#owner.job, { keep: 1, format: this.#settings.format })));
  }

  async #stepClock(): Promise<void> {
    const { random } = this.#site.world;
    (this.#owner ?? random.pick(this.#machines)).host.clock.jump(random.pick([-3_600_000, -5_000, 5_000, 86_400_000]));
  }

  async #outage(): Promise<void> {
    const { world, store } = this.#site;
    const machine = world.random.chance(0.5) ? this.#owner : undefined;
    if (machine) machine.wasCutOff = true;
    store.downFor.add(machine?.name ?? 'all');
    await this.#work();
    await world.runFor(world.random.pick([3_000, 3_000, 12_000, 65_000]));
    await this.#check();
    store.downFor.clear();
  }

  /** Nothing can reveal the loss of a run's last file before a later file, a heartbeat or the next run names it. */
  async #loseFile(): Promise<void> {
    const { disk, series } = this.#site.store;
    const { files } = disk;
    const startsOf = async (runs) => Promise.all((await runs).map((run) => readStart(series, run)));
    const links = (await this.#site.settle(startsOf(runsIn(series).names()))).flatMap((start) => start?.parent ?? []);
    const paths = [...files.keys()].filter((path) => /\.blocks$|manifest|runs.*(\.changes|run)$/.test(path));
    const isNamed = (path: string): boolean => {
      const run = path.split('/').slice(0, 4).join('/');
      const end = /-(\d{16})-/.exec(path)?.[1];
      const { stored = 0 } = parseHeartbeat(files.get(`${run}/heartbeat.json`) ?? null) ?? {};
      if (links.some(({ branch, changed }) => run.endsWith(`/${branch}`) && changed >= Number(end))) return true;
      return stored >= Number(end) || paths.some((each) => each.startsWith(run) && each.includes(`/${end}-0`));
    };
    const candidates = paths.filter((each) => !each.endsWith('.changes') || isNamed(each));
    if (candidates.length === 0) return;
    const path = this.#site.world.random.pick(candidates);
    this.#note(`lost: ${path}`);
    this.#hasLostFile = files.delete(path) || this.#hasLostFile;
  }

  /** Only a lost file excuses a refusal, and only if the verification reports it. */
  async #expect(found: State | BackupFault, wanted: State, what: string): Promise<boolean> {
    if (!(found instanceof BackupFault)) {
      assert.ok(includes(found, wanted), `${what}: state ${found.number} lacks ${wanted.number}`);
      return true;
    }
    const isExcused = wanted.number === 0 || (this.#hasLostFile && (await this.#truth.damage()) !== null);
    assert.ok(isExcused, `${what}: state ${wanted.number} is refused: ${found.message}`);
    return false;
  }

  async #check(): Promise<void> {
    const newest = await this.#truth.restore();
    const isRestorable = await this.#expect(newest, this.#newest, 'the series has dropped writes without a handover');
    // If a new run loses its only file, the series ends with the previous owner's late upload until the run stores more.
    const isPassedOver = this.#hasLostFile && this.#passedOver.has(newest as State);
    if (isRestorable && !isPassedOver) this.#newest = newest as State;
    assert.ok(!this.#drilled.has(this.#newest), 'a drill has taken the series');
    const owners = this.#up.filter(({ continuous, wasCutOff }) => continuous?.stream && !wasCutOff);
    assert.ok(owners.length <= 1, 'a live owner was displaced');
    for (const machine of this.#up.filter(({ continuous }) => continuous?.stream)) machine.successor = undefined;
    for (const machine of this.#up) await this.#checkLag(machine);
  }

  async #checkLag(machine: Application): Promise<void> {
    const { store, settle } = this.#site;
    const [{ lagMs = Infinity, records }] = await settle(machine.raw.backupStatus());
    const write = machine.writes.findLast(({ atMs }) => atMs < store.nowMs - lagMs - lagSlackMs);
    if (write === undefined || (machine !== this.#owner && write.atMs < store.nowMs - keepForMs)) return;
    const runs = await store.series.folder('stream/runs').names();
    const run = records.flatMap(({ facts }) => facts?.positions ?? []).find((each) => runs.includes(each.run))?.run;
    const found = await this.#truth.restore(undefined, machine === this.#owner ? undefined : run);
    if (!(await this.#expect(found, write.state, `${machine.name} reports a lag of ${lagMs} ms`))) return;
    const exact = await this.#truth.restore(write.version, run);
    if (exact instanceof BackupFault) return;
    assert.equal(exact.number, write.state.number, 'a restore has returned another moment');
    this.#moments.push({ ...write, run });
  }

  async #checkMoments(): Promise<void> {
    const { store, world } = this.#site;
    if (!this.#hasLostFile) assert.ifError(await this.#truth.damage());
    for (const { state, atMs, version, run } of this.#moments) {
      const found = await this.#truth.restore(version, run);
      if (atMs > store.nowMs - keepForMs) await this.#expect(found, state, 'retention has removed a promised moment');
      assert.ok(found instanceof BackupFault || found === state, 'a restore has returned another moment');
    }
    for (let count = 0; count < 6; count++) {
      const atMs = store.nowMs - world.random.below(Math.floor(world.nowMs));
      const found = await this.#truth.restore(new Date(atMs));
      if (found instanceof BackupFault || this.#faults.clocks || found.number === 0) continue;
      // Shortly after a stop, a restore returns the end of the stream, and says so.
      const endMs = Date.parse((await pickMoment(store.series, new Date(atMs))).manifest.time);
      assert.ok(endMs <= atMs && atMs - endMs <= 11_000, `a restore is ${atMs - endMs} ms older than requested`);
      const wasHeld = found.held.some(
        ({ fromMs, toMs }) => fromMs - clockSlackMs <= endMs && endMs <= toMs + clockSlackMs,
      );
      assert.ok(wasHeld, `no database had state ${found.number} at ${world.nowMs - store.nowMs + atMs}`);
    }
  }
}
