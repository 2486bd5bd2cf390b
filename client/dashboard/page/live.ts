/** Follows the live stream, and reconnects when it ends or falls silent. */
import { useEffect, useState } from 'preact/hooks';
import type { Features, Point, Problem, Update } from '../model.ts';
import { isProblem, noAnswer, request } from './requests.ts';

const chartSeconds = 300;
/** An update comes every second, or after two if a node is slow to answer. */
const silenceMs = 3_000;
/** A connection can stay open although its node is frozen or gone. */
const reconnectAfterSilenceMs = 15_000;
const retryMs = 1_000;
/** Browsers open six connections per host, so a hidden tab polls. Its title still shows the state. */
const hiddenIntervalMs = 10_000;

export interface Live {
  readonly update: Update | null;
  readonly points: readonly Point[];
  readonly features: Features | null;
  /** Set while the update is out of date. */
  readonly problem: Problem | null;
}

async function* linesOf(response: Response): AsyncGenerator<string> {
  const reader = (response.body as ReadableStream<BufferSource>).pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const lines = (rest + part.value).split('\n');
    rest = lines.pop() ?? '';
    yield* lines;
  }
}

function merged(live: Live, update: Update): Live {
  const oldest = update.atMs / 1_000 - chartSeconds;
  const points = new Map(live.points.map((point) => [point.at, point]));
  // A restarted node has forgotten its samples, so a point from fewer nodes replaces none.
  const nodesIn = (point?: Point): number => Object.keys(point?.cpuPercent ?? {}).length;
  for (const point of update.points) if (nodesIn(point) >= nodesIn(points.get(point.at))) points.set(point.at, point);
  return {
    update,
    points: [...points.values()].filter(({ at }) => at > oldest).sort((a, b) => a.at - b.at),
    features: update.features ?? live.features,
    problem: null,
  };
}

/** Reads one stream. Resolves to why it ended, or to null if this side ended it. */
async function follow(
  signal: AbortSignal,
  onUpdate: (update: Update) => void,
  onSilence: () => void,
): Promise<Problem | null> {
  const connection = new AbortController();
  const abort = (): void => connection.abort();
  let timers: number[] = [];
  const watch = (): void => {
    timers.forEach(clearTimeout);
    timers = [setTimeout(onSilence, silenceMs), setTimeout(abort, reconnectAfterSilenceMs)];
  };
  signal.addEventListener('abort', abort);
  watch();
  try {
    for await (const line of linesOf(await request('live', connection.signal))) {
      const message = JSON.parse(line) as Update | Problem;
      if (isProblem(message)) return message;
      onUpdate(message);
      if (document.hidden) return null;
      watch();
    }
    return noAnswer;
  } catch {
    return signal.aborted ? null : noAnswer;
  } finally {
    timers.forEach(clearTimeout);
    signal.removeEventListener('abort', abort);
    abort();
  }
}

export function useLive(): Live {
  const [live, setLive] = useState<Live>({ update: null, points: [], features: null, problem: null });
  useEffect(() => {
    let controller = new AbortController();
    const onUpdate = (update: Update): void => setLive((before) => merged(before, update));
    const onProblem = (problem: Problem): void => setLive((before) => ({ ...before, problem }));
    const run = async ({ signal }: AbortController): Promise<void> => {
      while (!signal.aborted) {
        const problem = await follow(signal, onUpdate, () => onProblem(noAnswer));
        if (problem !== null) onProblem(problem);
        // Repeating a wrong login would use up the node's allowance for this address.
        if (problem?.login !== undefined) return;
        await new Promise((resume) => setTimeout(resume, document.hidden ? hiddenIntervalMs : retryMs));
      }
    };
    const restart = (): void => {
      if (document.hidden) return;
      controller.abort();
      void run((controller = new AbortController()));
    };
    document.addEventListener('visibilitychange', restart);
    void run(controller);
    return () => {
      document.removeEventListener('visibilitychange', restart);
      controller.abort();
    };
  }, []);
  return live;
}
