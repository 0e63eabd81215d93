import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocketServer } from 'ws';
import { Line } from '../../../harness/chaos/line.ts';

test('a line that is left while it connects still sends its open request', async () => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  onTestFinished(() => server.close());
  server.on('connection', (socket) => socket.on('message', () => socket.close(1012)));
  await once(server, 'listening');
  const line = new Line({ wsUrl: () => `ws://127.0.0.1:${(server.address() as AddressInfo).port}` });
  const reply = line.ask({ op: 'ping' });
  line.leave();
  await expect(reply).rejects.toMatchObject({ closeCode: 1012 });
});
