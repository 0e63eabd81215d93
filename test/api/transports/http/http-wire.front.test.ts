/** Requests as clients and proxies may send them: in pieces, and with long headers. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect, test } from 'vitest';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { Client } from '../../rig/sockets.ts';
import { raw, CLUSTER_ID, RESTORE } from '../../rig/rig.ts';
import { startSharedRig } from '../../rig/shared-rig.ts';

/** The part of a TCP stream that fits into one Ethernet frame. */
const SEGMENT_BYTES = 1_448;
/** Limit for request line and headers together, as in docs/reference/api.md. */
const HEADER_BYTES_MAX = 4_096;

const rig = await startSharedRig();

/**
 * Resolves when the front has read everything sent before. It runs in this thread, so
 * the event loop must turn.
 */
async function frontHasRead(): Promise<void> {
  for (let i = 0; i < 2; i++) await fetch(`${rig.url}/healthz`);
}

async function responseOf(socket: Socket): Promise<string> {
  const [data] = (await once(socket, 'data')) as [Buffer];
  socket.destroy();
  return data.toString('latin1');
}

test('a request may be split at any byte', async () => {
  const request = 'POST /v1/locks/cut HTTP/1.1\r\nHost: x\r\nContent-Length: 13\r\n\r\n{"owner":"x"}';
  const cuts = Array.from({ length: request.length - 1 }, (_, i) => i + 1);
  const sockets = cuts.map(() => connect({ port: rig.port, host: '127.0.0.1', noDelay: true }));
  await Promise.all(sockets.map((socket) => once(socket, 'connect')));
  for (const [i, cut] of cuts.entries()) sockets[i].write(request.slice(0, cut));
  await frontHasRead();
  const responses = Promise.all(sockets.map(responseOf));
  for (const [i, cut] of cuts.entries()) sockets[i].write(request.slice(cut));
  const statuses = (await responses).map((text, i) => [cuts[i], text.slice(9, 12)]);
  expect(statuses.filter(([, status]) => status === '201')).toHaveLength(1);
  expect(statuses.filter(([, status]) => status !== '201' && status !== '409')).toEqual([]);
});

test('the longest name comes through in segments', async () => {
  const name = encodeURIComponent('ä'.repeat(LIMITS.nameBytesMax / 2));
  const request = `GET /v1/locks/${name} HTTP/1.1\r\nHost: x\r\n\r\n`;
  expect(request.length).toBeGreaterThan(SEGMENT_BYTES);
  const socket = connect({ port: rig.port, host: '127.0.0.1', noDelay: true });
  socket.write(request.slice(0, SEGMENT_BYTES));
  await frontHasRead();
  socket.write(request.slice(SEGMENT_BYTES));
  expect(await responseOf(socket)).toMatch(/^HTTP\/1\.1 200/);
});

test('long headers come through in segments, and so do 47 headers in addition to Host', async () => {
  const start = 'GET /healthz HTTP/1.1\r\nHost: x\r\n';
  const long = `${start}X-A: `.padEnd(HEADER_BYTES_MAX - 4, 'a') + '\r\n\r\n';
  const socket = connect({ port: rig.port, host: '127.0.0.1', noDelay: true });
  socket.write(long.slice(0, SEGMENT_BYTES));
  await frontHasRead();
  socket.write(long.slice(SEGMENT_BYTES));
  expect(await responseOf(socket)).toMatch(/^HTTP\/1\.1 200/);
  const many = Array.from({ length: 47 }, (_, i) => `X-${i}: 1\r\n`).join('');
  expect((await raw(rig.port, `${start}${many}\r\n`)).text).toMatch(/^HTTP\/1\.1 200/);
});

test('a WebSocket over the limit gets an error', async () => {
  const { socketQuotas } = rig.front.core;
  socketQuotas.total += LIMITS.socketsMax;
  await expect(Client.open(rig.url)).rejects.toThrow();
  socketQuotas.total -= LIMITS.socketsMax;
  (await Client.open(rig.url)).ws.close();
});

test('response headers, byte for byte', async () => {
  const send = async (line: string, headers: string, body = ''): Promise<string> => {
    const length = body === '' ? '' : `Content-Length: ${body.length}\r\n`;
    const request = `${line} HTTP/1.1\r\nHost: x\r\nX-Request-Id: me\r\n${headers}${length}\r\n${body}`;
    const { text } = await raw(rig.port, request);
    // The listeners add these by themselves.
    return text.replace(/(uWebSockets: |Date: |Connection: keep-alive|Keep-Alive: )[^\r]*\r\n/g, '');
  };
  const token = '0b0e9f3c-3f1d-4c5e-9a2b-5d1f0c7e8a99';
  const common = `X-Request-Id: me\r\nCache-Control: no-store\r\nHoldfast-Cluster: ${CLUSTER_ID}\r\nHoldfast-Storage: etcd\r\nHoldfast-Restore: ${RESTORE}\r\nHoldfast-Protocol: 1.4\r\n`;
  const taken = await send('POST /v1/locks/wire', '', JSON.stringify({ lockToken: token }));
  const [head, body] = taken.split('\r\n\r\n');
  expect(`${head}\r\n`).toBe(
    `HTTP/1.1 201 Created\r\n${common}Content-Type: application/json\r\nContent-Length: ${body.length}\r\n`,
  );
  const rejected = await send('POST /v1/locks/wire', '');
  expect(rejected).toMatch(
    `HTTP/1.1 409 Conflict\r\n${common}Retry-After: 1\r\nContent-Type: application/problem+json`,
  );
  const released = await send('DELETE /v1/locks/wire', `Holdfast-Lock-Token: ${token}\r\n`);
  expect(released).toBe(`HTTP/1.1 204 No Content\r\n${common}\r\n`);
});
