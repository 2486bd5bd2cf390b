/** A simulated cluster whose nodes can be scraped. */
import { Node } from '../../../node/node.ts';
import type { PortOptions, Runtime, WebRequest } from '../../../node/runtime/runtime.ts';
import type { ClusterShape } from '../../../node/testing/plan/shape.ts';
import { Stage } from '../../sim/access/stage.ts';
import { seriesOf } from './series.ts';

export async function open(shape: Partial<ClusterShape>) {
  const ports = new Map<string, PortOptions>();
  const stage = await Stage.open(shape, (runtime: Runtime, config, id) => {
    const listen = runtime.listen.bind(runtime);
    runtime.listen = (url, onConnection, done, port) => {
      ports.set(id, port as PortOptions);
      return listen(url, onConnection, done, port);
    };
    return new Node(runtime, config, id);
  });
  const scrape = (id: string, request: Partial<WebRequest> = {}) =>
    (ports.get(id) as PortOptions).answer({ method: 'GET', path: '/metrics', origin: undefined, ...request });
  const total = (name: string, request?: Partial<WebRequest>) =>
    stage.cluster.ids.reduce((sum, id) => sum + (seriesOf(scrape(id, request).text)[name] as number), 0);
  return { stage, scrape, total };
}
