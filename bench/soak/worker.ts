/** A worker process of a soak run. Its login is in the environment, and its arguments are the nodes' addresses. */
import { connect } from '../../client/index.ts';
import { epochMs } from '../usage.ts';
import { apply, fulfilment, receipts, type FollowUp } from './follow-ups.ts';

const report = (event: 'job' | 'run', { sentAtMs }: FollowUp): void =>
  void process.send?.({ event, value: epochMs() - sentAtMs });

process.on('disconnect', () => process.exit());
const db = await connect({ nodes: process.argv.slice(2) });
const options = { concurrency: 16, onError: (error: unknown) => void process.stderr.write(`${String(error)}\n`) };
db.work(receipts, (job) => job.done(apply('mailed', job.message.call)).then(() => report('job', job.message)), options);
db.runWorkflow(
  fulfilment((order) => report('run', order)),
  options,
);
