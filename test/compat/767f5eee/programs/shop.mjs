/** An application that unfinished-work.integration.test.ts runs with 0.4.0 and then with the current package. */
export function shopOf({ workflow }, onStep) {
  const parcel = workflow('parcel', (wf) => wf.receive('delivered'));
  const order = workflow('order', async (wf, { stopsAt, placedAt }) => {
    await wf.transaction('reserve', (tx) => tx.add('reserved', 1), { undo: (tx) => tx.add('reserved', -1) });
    await wf.step('charge', (step) => onStep(`charge ${stopsAt}`, step), {
      undo: (step) => onStep(`refund ${stopsAt}`, step),
    });
    if (stopsAt === 'child') await wf.call('ship', parcel, undefined);
    else if (stopsAt !== 'step') await wf.receive('approval');
    return placedAt.getTime();
  });
  return { order, parcel };
}
