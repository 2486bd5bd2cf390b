/** A try-confirm-cancel service on a free loopback port. */
import { once } from 'node:events';
import { createServer } from 'node:http';

export const token = 'secret-of-the-seats';

export async function serve(listener) {
  const state = { isDown: false };
  const server = createServer((request, response) => {
    // What a proxy answers when it has no backend.
    if (state.isDown) response.writeHead(404).end('{}');
    else listener(request, response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${server.address().port}/seats`,
    async outage(work) {
      state.isDown = true;
      await work().finally(() => (state.isDown = false));
    },
    close() {
      server.closeAllConnections();
      server.close();
    },
  };
}
