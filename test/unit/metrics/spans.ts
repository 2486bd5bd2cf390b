/** Records the spans of a test with the OpenTelemetry SDK. */
import { trace } from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { onTestFinished } from 'vitest';
import { instrument, type InstrumentOptions } from '../../../client/adapters/opentelemetry.ts';

const exporter = new InMemorySpanExporter();
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();

export function record(options?: InstrumentOptions) {
  exporter.reset();
  const stop = instrument(options);
  onTestFinished(stop);
  const all = () => exporter.getFinishedSpans();
  const named = (start: string) => all().filter(({ name }) => name.startsWith(start));
  const childrenOf = (parent) => all().filter((span) => span.parentSpanContext?.spanId === parent.spanContext().spanId);
  return { stop, all, named, childrenOf };
}

export const inSpan = <R>(name: string, run: () => Promise<R>): Promise<R> =>
  trace.getTracer('test').startActiveSpan(name, (span) => run().finally(() => span.end()));

export const msOf = ([seconds, nanoseconds]: readonly number[]): number => seconds * 1_000 + nanoseconds / 1e6;
