/** Trace context from a producer, through the stored message, to its job. */
import { context, propagation, SpanKind, SpanStatusCode } from '@opentelemetry/api';
import { expect, it } from 'vitest';
import { queue, saga, workflow } from '../../../client/index.ts';
import { quiet, scenario } from '../queues/helpers.ts';
import { inSpan, record } from './spans.ts';

const mails = queue('mails');
const traceIdOf = (span) => span.spanContext().traceId;
const withBaggage = (value, run) =>
  context.with(propagation.setBaggage(context.active(), propagation.createBaggage({ tenant: { value } })), run);

it('every attempt of a job is a child of the transaction that enqueued it, and has its baggage', async () => {
  const { named, childrenOf } = record({ slowMs: 60_000, requireParentSpan: true });
  const tenants = [];
  await scenario(async ({ db, until }) => {
    await withBaggage('acme', () => inSpan('request', () => db.enqueue(mails, 'a', { delayMs: 100 })));
    const handler = async (job) => {
      tenants.push(propagation.getActiveBaggage()?.getEntry('tenant')?.value);
      if (job.attempt === 1) throw new RangeError('not yet');
      await job.done((tx) => tx.set('sent', true));
    };
    const worker = db.work(mails, handler, quiet);
    await until(() => named('process').length === 2);
    await worker.stop();
  });
  const [enqueue] = childrenOf(named('request')[0]);
  const attempts = childrenOf(enqueue).filter(({ kind }) => kind === SpanKind.CONSUMER);
  expect(attempts).toMatchObject([
    { name: 'process mails', status: { code: SpanStatusCode.ERROR }, attributes: { 'error.type': 'RangeError' } },
    { name: 'process mails', attributes: { 'messaging.destination.name': 'mails', 'dtp.attempt': 2 } },
  ]);
  expect(childrenOf(attempts[1]).map(({ attributes }) => attributes['db.operation.name'])).toEqual(['transaction']);
  expect(tenants).toEqual(['acme', 'acme']);
});

it('jobs of one worker stay in their own traces, and huge baggage costs a message only the baggage', async () => {
  const { all, named } = record({ slowMs: 60_000, requireParentSpan: true });
  await scenario(async ({ db, until }) => {
    for (let i = 0; i < 20; i++)
      await withBaggage('x'.repeat(3_000), () => inSpan('request', () => db.enqueue(mails, i)));
    const worker = db.work(mails, (job) => (expect(propagation.getActiveBaggage()).toBeUndefined(), job.done()));
    await until(() => named('process').length === 20);
    await worker.stop();
  });
  for (const request of named('request'))
    expect(all().filter((span) => traceIdOf(span) === traceIdOf(request))).toHaveLength(3);
});

it('the steps of a saga continue one trace, and a relay gets the context', async () => {
  const { named } = record();
  const order = saga('order', [
    { name: 'reserve', action: () => inSpan('step', async () => {}) },
    { name: 'charge', action: () => inSpan('step', async () => {}) },
  ]);
  const relayed = [];
  await scenario(async ({ db, until }) => {
    await inSpan('request', () => db.transaction((tx) => (tx.enqueue(mails, 'a'), tx.startSaga(order, 1))));
    const workers = [db.runSaga(order), db.relay(mails, (messages) => relayed.push(...messages))];
    await until(() => named('step').length === 2 && relayed.length === 1);
    await Promise.all(workers.map((worker) => worker.stop()));
  });
  const traceId = traceIdOf(named('request')[0]);
  expect(named('step').map(traceIdOf)).toEqual([traceId, traceId]);
  expect(relayed[0].traceContext).toEqual({ traceparent: expect.stringContaining(traceId) });
});

it('the steps and undos of a workflow join the trace that started it, and replays add no spans', async () => {
  const { named, childrenOf } = record({ slowMs: 60_000, requireParentSpan: true });
  await scenario(async ({ db }) => {
    const order = workflow('order', async (wf) => {
      await wf.transaction('pay', (tx) => tx.set('paid', true), { undo: (tx) => tx.delete('paid') });
      await wf.sleep('nap', 100);
      await wf.step('ship', () => Promise.reject(new RangeError()), { maxAttempts: 1 });
    });
    db.runWorkflow(order, quiet);
    await db.workflowResult(order, await inSpan('request', () => db.transaction((tx) => tx.startWorkflow(order, 1))));
  });
  const spans = [...named('step'), ...named('undo')];
  expect(spans).toMatchObject([
    { name: 'step pay' },
    { name: 'step ship', status: { code: SpanStatusCode.ERROR } },
    { name: 'undo pay' },
  ]);
  expect(new Set([...spans, ...named('request')].map(traceIdOf)).size).toBe(1);
  expect(childrenOf(spans[0])).toHaveLength(1);
});
