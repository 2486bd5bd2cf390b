/** How long each member has recently shown each symptom. What most members show is no reason to evacuate one of them. */
import type { HealthFault } from '../../client/wire/messages/health.ts';

type Symptom = 'disk' | 'delay' | 'resync';

/** Restarts of the others do not excuse a member that is down. */
const symptomOf: Record<HealthFault, Symptom | null> = {
  unreachable: null,
  unstable: null,
  late: 'delay',
  lagging: 'delay',
  'slow-disk': 'disk',
  'failed-disk': 'disk',
  'stalled-resync': 'resync',
};

interface Episode {
  /** Whole seconds keep the lists short, and those of a healthy cluster empty. */
  readonly seconds: number;
  readonly untilMs: number;
}

export class SharedSymptoms {
  readonly #memoryMs: number;
  readonly #nowMs: () => number;
  /** Each episode is shorter and more recent than the one before it. */
  readonly #episodes = new Map<string, Partial<Record<Symptom, Episode[]>>>();

  constructor(memoryMs: number, nowMs: () => number) {
    this.#memoryMs = memoryMs;
    this.#nowMs = nowMs;
  }

  /** The member has now had this fault for so long. */
  add(id: string, fault: HealthFault, lengthMs: number): void {
    const symptom = symptomOf[fault];
    const seconds = Math.floor(lengthMs / 1_000);
    if (symptom === null || seconds === 0) return;
    const episodes = this.#recent(id, symptom).filter((episode) => episode.seconds > seconds);
    episodes.push({ seconds, untilMs: this.#nowMs() + this.#memoryMs });
    this.#episodes.set(id, { ...this.#episodes.get(id), [symptom]: episodes });
  }

  keepOnly(ids: readonly string[]): void {
    for (const id of this.#episodes.keys()) if (!ids.includes(id)) this.#episodes.delete(id);
  }

  /** The length that a recent episode of this kind has reached on more than half of these members. */
  sharedMs(ids: readonly string[], fault: HealthFault | null): number {
    const symptom = fault === null ? null : symptomOf[fault];
    if (symptom === null) return 0;
    const longest = ids.map((id) => this.#recent(id, symptom)[0]?.seconds ?? 0).sort((a, b) => b - a);
    return 1_000 * (longest[ids.length >> 1] ?? 0);
  }

  #recent(id: string, symptom: Symptom): Episode[] {
    return this.#episodes.get(id)?.[symptom]?.filter(({ untilMs }) => untilMs > this.#nowMs()) ?? [];
  }
}
