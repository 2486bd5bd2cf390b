/** Fills an empty cluster by a bulk load, with rows that are generated in table order. */
import { setImmediate } from 'node:timers/promises';
import { RawCluster } from '../../client/backup/cluster.ts';
import { bulkLoad } from '../../client/backup/load/bulk-load.ts';
import type { Row } from '../../client/backup/rows.ts';
import type { Database } from '../../client/index.ts';
import { encodeKey } from '../../client/keys/keys.ts';
import { routerOf } from '../../client/router-of.ts';
import { partitionOf } from '../../client/wire/placement/placement.ts';
import { slotOf, slots } from '../../client/wire/placement/table-order.ts';
import { encodeValue } from '../../client/wire/values/values.ts';
import { keyOf, stamped } from '../workloads/values.ts';
import { valueBytes } from './cost.ts';

const batchRows = 1_000;
const rowKey = (index: number): string => encodeKey(keyOf('row', index));

/** A place has the partition and slot in its upper bits, and the index, which orders the keys, in the lower. */
const indexesMax = 2 ** 27;

function* rowsAt(places: Float64Array, bytes: number): Generator<Row[]> {
  for (let from = 0; from < places.length; from += batchRows) {
    const rows: Row[] = [];
    for (const place of places.subarray(from, from + batchRows)) {
      const index = place - indexesMax * Math.floor(place / indexesMax);
      rows.push({ key: rowKey(index), version: 1, value: encodeValue(stamped(bytes, index, 0, 0)) });
    }
    yield rows;
  }
}

export async function fillInBulk(db: Database, keys: number, bytes = valueBytes): Promise<void> {
  const router = routerOf(db);
  const places = new Float64Array(keys);
  for (let index = 0; index < keys; index++) {
    const key = rowKey(index);
    places[index] = (partitionOf(key, router.view.partitions) * slots + slotOf(key)) * indexesMax + index;
    // The client must go on answering heartbeats.
    if (index % 100_000 === 0) await setImmediate();
  }
  places.sort();
  const content = { id: `${keys} rows`, time: null, prepare: () => Promise.resolve(() => rowsAt(places, bytes)) };
  const loaded = await bulkLoad(new RawCluster(router, { timeoutMs: 60_000 }), content, { what: '', total: keys });
  if (typeof loaded === 'string') throw new Error(`the bulk load did not start: ${loaded}`);
}
