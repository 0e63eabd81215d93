import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { until } from '../../harness/patience.ts';
import { freeReadBuffers } from '../../src/platform/resources/socket-buffers.ts';
import { BINARY, maskedHeaderBytes, writeMaskedHeader } from '../../src/protocol/masked-header.ts';

const PING = 9;

function frameOf(payload: Buffer, opcode: number): Buffer {
  const frame = Buffer.concat([Buffer.alloc(maskedHeaderBytes(payload.length)), payload]);
  writeMaskedHeader(frame, payload.length, opcode);
  return frame;
}

test('frees a read buffer only when its messages and pings have been handled', async () => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0, autoPong: false });
  onTestFinished(() => server.close());
  await once(server, 'listening');
  const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
  onTestFinished(() => client.terminate());
  const [ws, { socket }] = await once(server, 'connection');
  const [sent, received, pongs]: string[][] = [[], [], []];
  let freed = 0;
  freeReadBuffers(ws, socket);
  ws.on('ping', (payload: Buffer) => ws.pong(Buffer.from(payload)));
  ws.on('message', (message: Buffer) => received.push(message.toString()));
  client.on('pong', (payload) => pongs.push(payload.toString()));
  const read = (bytes: Buffer): void => {
    const chunk = Buffer.from(new Uint8Array(bytes).buffer);
    // This overwrites the memory as its next user would.
    Object.assign(chunk.buffer, { transfer: () => chunk.fill(++freed % 32) });
    if (chunk.length > 0) socket.emit('data', chunk);
  };

  // The pongs are still unsent when their pings' buffers are freed.
  socket.cork();
  const sizes = fc.array(fc.integer({ min: 1, max: 1_500 }), { minLength: 1, maxLength: 4 });
  const samples = await fc.sample(fc.tuple(sizes, fc.nat(3_000)), { numRuns: 100 });
  for (const [lengths, cut] of samples) {
    const texts = lengths.map((length) => 'x'.repeat(length));
    const frames = texts.map((text) => frameOf(Buffer.from(text), BINARY));
    const bytes = Buffer.concat([frameOf(Buffer.from('ping'), PING), ...frames]);
    sent.push(...texts);
    read(bytes.subarray(0, cut));
    read(bytes.subarray(cut));
  }
  socket.uncork();
  await until(() => pongs.length === samples.length);
  expect(received).toEqual(sent);
  expect(new Set(pongs)).toEqual(new Set(['ping']));
  expect(freed).toBeGreaterThan(0);
});
