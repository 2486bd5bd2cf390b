/** The gateway's metrics, and the log of its requests. Headers and bodies are never logged. */
import { by, counter, exposition, gauge, histogram } from '../../../node/metrics/exposition.ts';
import { Histogram } from '../../../node/counters/histogram.ts';
import type { Log } from '../../../node/runtime/runtime.ts';
import { DtpError } from '../../wire/errors.ts';
import { ApiError } from '../api-error.ts';
import type { Response } from '../handler/handler.ts';

/** The results that an operator can do something about. The others are the application's. */
const notable = new Set([
  'InternalServerError',
  'OutcomeUnknown',
  'ThrottlingException',
  'UnrecognizedClientException',
  'AccessDeniedException',
]);
const quietMs = 1_000;

export class Monitor {
  readonly #log: Log;
  readonly #counts: Record<string, Record<string, number>> = {};
  readonly #durations = new Histogram();
  readonly #quietUntilMs = new Map<string, number>();

  constructor(log: Log) {
    this.#log = log;
  }

  record({ operation, result, cause }: Response, request: string, address: string | undefined, ms: number): void {
    const counts = (this.#counts[operation] ??= {});
    counts[result] = (counts[result] ?? 0) + 1;
    this.#durations.observe(ms);
    const details = { request, address, operation, result, ms: Math.round(ms) };
    if (!notable.has(result)) return this.#log.debug(details, 'request answered');
    const code = cause instanceof DtpError ? cause.code : cause instanceof ApiError ? cause.type : 'internal';
    if (performance.now() < (this.#quietUntilMs.get(code) ?? 0)) return this.#log.debug(details, 'request answered');
    this.#quietUntilMs.set(code, performance.now() + quietMs);
    if (code === 'internal') this.#log.error({ ...details, err: cause }, 'request failed');
    else this.#log.warn({ ...details, why: (cause as Error).message }, 'request failed');
  }

  metrics(now: { requests: number; logins: number; received: number; unsent: number }): string {
    const counts = Object.entries(this.#counts).flatMap(([operation, results]) =>
      Object.entries(results).map(([result, count]) => [{ operation, result }, count] as const),
    );
    const { user, system } = process.cpuUsage();
    const families = [
      counter('dtp_gateway_requests_total', 'Answered requests. The result is ok or an exception.', counts),
      histogram('dtp_gateway_request_duration_seconds', 'The time from the headers to the response.', this.#durations),
      gauge('dtp_gateway_requests_in_flight', 'Requests that run or wait.', now.requests),
      gauge(
        'dtp_gateway_body_bytes',
        'Bodies in memory.',
        by('direction', { request: now.received, response: now.unsent }),
      ),
      gauge('dtp_gateway_logins', 'Open database handles.', now.logins),
      counter('process_cpu_seconds_total', 'Processor time.', (user + system) / 1e6),
      gauge('process_resident_memory_bytes', 'Resident memory.', process.memoryUsage.rss()),
    ];
    return exposition(families, {});
  }
}
