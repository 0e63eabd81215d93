/** Clients that stop sending or don't read must not fill the process's memory. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { until } from '../../../../harness/patience.ts';
import { Exchange } from '../../../../src/api/transports/http/exchange.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { newListener } from '../../rig/listener.ts';
import { startSharedRig } from '../../rig/shared-rig.ts';

const CONTEXT = { isDraining: () => false, shedReport: { count: () => {} } };
const rig = await startSharedRig();

function send(request: string, port = rig.port): Socket {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }).on('error', () => {});
  onTestFinished(() => void socket.destroy());
  socket.write(request);
  return socket;
}

const headOf = (path: string, bytes: number): string =>
  `POST ${path} HTTP/1.1\r\nHost: x\r\nContent-Length: ${bytes}\r\n\r\n`;

test('stalled uploads beyond the bound are rejected, and a small body that came before them is not', async () => {
  const small = send(`${headOf('/v1/locks/small', 2)}{`);
  const rejections: string[] = [];
  const upload = headOf('/v1/batch', LIMITS.batchBytesMax) + ' '.repeat(0.6 * LIMITS.batchBytesMax);
  for (let i = 0; i < LIMITS.unfinishedBodiesBytesMax / LIMITS.batchBytesMax + 2; i++)
    send(upload).on('data', (response) => rejections.push(String(response)));
  await until(() => rejections.length >= 3);
  expect(rejections[0]).toMatch(/^HTTP\/1.1 503 .*"code":"overloaded".*bodies are unfinished/s);
  small.write('}');
  expect(String(await once(small, 'data'))).toMatch(/^HTTP\/1.1 201 /);
});

test.each(['GET', 'HEAD'])(
  'a connection that pipelines %s requests without reading is closed',
  async (method) => {
    const requests = 300;
    let handled = 0;
    const body = 'x'.repeat(256 * 1024);
    const listener = newListener((response, request) => {
      handled++;
      new Exchange(CONTEXT, response, request).text(200, 'text/plain', body);
    });
    onTestFinished(() => listener.close());
    send(`${method} / HTTP/1.1\r\nHost: x\r\n\r\n`.repeat(requests), await listener.listen('127.0.0.1', 0));
    await until(() => handled > 0 && (handled === requests || listener.httpSockets === 0));
    expect(handled).toBeLessThan(requests / 2);
  },
);

test('a response that is larger than the buffers of the kernel arrives whole, and so does the next', async () => {
  const bytes = Buffer.from(Uint32Array.from({ length: 3_000_000 }, (_, i) => i).buffer);
  const listener = newListener((response, request) => {
    const copy = Buffer.from(bytes);
    new Exchange(CONTEXT, response, request).file(200, {}, copy);
    copy.fill(0);
  });
  onTestFinished(() => listener.close());
  const url = `http://127.0.0.1:${await listener.listen('127.0.0.1', 0)}/`;
  for (let i = 0; i < 2; i++) expect(bytes.equals(await (await fetch(url)).bytes())).toBe(true);
});
