/**
 * Turns the client's diagnostics channels into OpenTelemetry spans. It is an entry of its own, so that nothing else in
 * the package imports `@opentelemetry/api`.
 */
import { channel, tracingChannel } from 'node:diagnostics_channel';
import { inspect } from 'node:util';
import {
  context,
  propagation,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  trace,
  type Attributes,
  type Span,
  type Tracer,
  type TracerProvider,
} from '@opentelemetry/api';
import { DtpError, type CallEvent, type CallWait, type EnqueueEvent, type JobEvent, type StepEvent } from '../index.ts';

export interface InstrumentOptions {
  /** By default the global provider, which may be registered later. */
  tracerProvider?: TracerProvider | undefined;
  /** Calls that take at least this long get child spans that show where they waited; by default 25. */
  slowMs?: number | undefined;
  /** Records keys, job IDs and error messages, which may contain keys; by default false, because keys may be personal data. */
  keys?: boolean | undefined;
  /** Omits calls that are made outside any span, such as the bookkeeping of workers; by default false. */
  requireParentSpan?: boolean | undefined;
}

interface Settings {
  readonly tracer: Tracer;
  readonly slowMs: number;
  readonly keys: boolean;
  readonly requireParentSpan: boolean;
}

const system = 'dtp-cluster';

/** Creates spans for all database handles of this process, until the returned function is called. */
export function instrument(options: InstrumentOptions = {}): () => void {
  const { tracerProvider = trace, slowMs = 25, keys = false, requireParentSpan = false, ...unknown } = options;
  const [mistyped] = Object.keys(unknown);
  if (mistyped !== undefined)
    throw invalid(mistyped, 'the options are tracerProvider, slowMs, keys and requireParentSpan');
  if (!Number.isFinite(slowMs) || slowMs < 0) throw invalid('slowMs', 'expected a number of milliseconds, 0 or more');
  if (typeof keys !== 'boolean') throw invalid('keys', 'expected true or false');
  const settings = { tracer: tracerProvider.getTracer(system), slowMs, keys, requireParentSpan };
  const stops = [traceCalls(settings), injectIntoMessages(), traceJobs(settings), traceSteps(settings)];
  return () => stops.forEach((stop) => stop());
}

function invalid(argument: string, problem: string): DtpError {
  return new DtpError('invalid-argument', `instrument: invalid option ${argument}: ${problem}.`, { argument });
}

/** `start` returns the function to call when that operation ends, or undefined to ignore the operation. */
function follow<E extends object>(name: string, start: (event: E) => (() => void) | undefined): () => void {
  const events = tracingChannel<E, E>(name);
  const endings = new WeakMap<E, (() => void) | undefined>();
  const finish = (event: E): void => {
    endings.get(event)?.();
    endings.delete(event);
  };
  const subscribers = {
    start: (event: E) => void endings.set(event, start(event)),
    // An operation that throws at once has no asynchronous events.
    end: (event: E) => ('error' in event ? finish(event) : undefined),
    asyncStart: finish,
    asyncEnd() {},
    error() {},
  };
  events.subscribe(subscribers);
  return () => events.unsubscribe(subscribers);
}

function traceCalls(settings: Settings): () => void {
  const { tracer, slowMs, keys, requireParentSpan } = settings;
  return follow<CallEvent>('dtp-cluster:call', (call) => {
    const parent = context.active();
    if (requireParentSpan && trace.getSpanContext(parent) === undefined) return undefined;
    const startTime = Date.now();
    const attributes = { 'db.system.name': system, 'db.namespace': call.cluster, 'db.operation.name': call.operation };
    const span = tracer.startSpan(`${call.operation} ${call.cluster}`, {
      kind: SpanKind.CLIENT,
      startTime,
      attributes,
    });
    if (call.operation === 'transaction') call.wrap = (run) => context.with(trace.setSpan(parent, span), run);
    if (!span.isRecording()) return () => span.end();
    call.slowMs = slowMs;
    if (keys && call.key !== undefined) span.setAttribute('dtp.key', inspect(call.key, { breakLength: Infinity }));
    return () => {
      const { durationMs = 0, waits = [], node, url, attempts, transaction } = call;
      span.setAttributes({
        ...serverOf(url),
        'dtp.node': node,
        'dtp.attempts': attempts,
        'dtp.transaction': transaction,
      });
      if (call.error instanceof DtpError) span.setAttribute('db.response.status_code', call.error.code);
      if ('error' in call) recordError(span, call.error, settings);
      if (durationMs >= slowMs) addWaits(tracer, span, startTime, waits);
      span.end(startTime + durationMs);
    };
  });
}

/** There is no span for the enqueue itself: it happens in every attempt, and takes effect with its transaction's span. */
function injectIntoMessages(): () => void {
  const enqueues = channel('dtp-cluster:enqueue');
  const inject = (event: unknown): void => propagation.inject(context.active(), (event as EnqueueEvent).traceContext);
  enqueues.subscribe(inject);
  return () => void enqueues.unsubscribe(inject);
}

function traceJobs(settings: Settings): () => void {
  return follow<JobEvent>('dtp-cluster:job', (job) => {
    const producer = propagation.extract(ROOT_CONTEXT, job.traceContext ?? {});
    const attributes = {
      'messaging.system': system,
      'messaging.operation.name': 'process',
      'messaging.operation.type': 'process',
      'messaging.destination.name': job.queue,
      'dtp.attempt': job.attempt,
      // An ID that the application chose may be personal data.
      ...(settings.keys && { 'messaging.message.id': job.id }),
    };
    const span = settings.tracer.startSpan(`process ${job.queue}`, { kind: SpanKind.CONSUMER, attributes }, producer);
    job.wrap = (run) => context.with(trace.setSpan(producer, span), run);
    return () => {
      if ('error' in job) recordError(span, job.error, settings);
      span.end();
    };
  });
}

function traceSteps(settings: Settings): () => void {
  return follow<StepEvent>('dtp-cluster:step', (event) => {
    const parent = context.active();
    const attributes = {
      'dtp.workflow': event.workflow,
      'dtp.attempt': event.attempt,
      ...(settings.keys && { 'dtp.run': event.id }),
    };
    // Without its counter, a step in a loop has one span name.
    const span = settings.tracer.startSpan(`${event.isUndo ? 'undo' : 'step'} ${event.step.replace(/#\d+$/, '')}`, {
      attributes,
    });
    event.wrap = (run) => context.with(trace.setSpan(parent, span), run);
    return () => {
      if ('error' in event) recordError(span, event.error, settings);
      span.end();
    };
  });
}

/** The address of an embedded node has no port, and names no server. */
function serverOf(url = ''): Attributes {
  const [, ipv6, host = ipv6, port] = /^wss?:\/\/(?:\[(.+)\]|([^:/]+)):(\d+)/.exec(url) ?? [];
  return port === undefined ? {} : { 'server.address': host, 'server.port': Number(port) };
}

function recordError(span: Span, error: unknown, { keys }: Settings): void {
  const isError = error instanceof Error;
  span.setAttribute('error.type', error instanceof DtpError ? error.code : isError ? error.name : '_OTHER');
  span.setStatus({ code: SpanStatusCode.ERROR, ...(keys && isError && { message: error.message }) });
}

function addWaits(tracer: Tracer, parent: Span, callTime: number, all: readonly CallWait[]): void {
  const within = trace.setSpan(context.active(), parent);
  for (const { kind, node, startMs, durationMs, outcome, holder, waits = [] } of all) {
    const attributes = { 'dtp.wait': kind, 'dtp.node': node, 'dtp.outcome': outcome, 'dtp.lock.holder': holder };
    const span = tracer.startSpan(`${kind} ${node}`, { startTime: callTime + startMs, attributes }, within);
    addWaits(tracer, span, callTime, waits);
    span.end(callTime + startMs + durationMs);
  }
}
