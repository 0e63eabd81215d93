/**
 * Names, owners and errors with characters beyond ASCII, over each protocol.
 * uWebSockets.js sends strings as Latin-1, which is not valid UTF-8.
 */
import { Buffer } from 'node:buffer';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Kind } from '../../src/platform/op.ts';
import { type Rig, startRig } from './rig/rig.ts';
import { binaryResponses, Client, frameOf, jsonResponses } from './rig/sockets.ts';

const NAME = 'Müller & Söhne/Größe';
/** Text with characters that Latin-1 has, and text with others. */
const OWNERS = ['José Weiß', 'Łukasz 東京 🔒'];

let rig: Rig;

beforeAll(async () => {
  rig = await startRig({ allowOrigins: ['*'] });
});
afterAll(() => rig.stop());

test.each(OWNERS)('over HTTP, owner %s', async (owner) => {
  const url = `${rig.url}/v1/locks/${encodeURIComponent(`http ${NAME} ${owner}`)}`;
  const ask = async (method: string, body?: unknown): Promise<Record<string, unknown>> => {
    const headers = { 'content-type': 'application/json', origin: 'http://x.example' };
    const response = await fetch(url, {
      method,
      headers,
      body: body === undefined ? null : JSON.stringify(body),
    });
    const text = new TextDecoder('utf-8', { fatal: true }).decode(await response.arrayBuffer());
    return JSON.parse(text) as Record<string, unknown>;
  };
  expect(await ask('POST', { owner })).toMatchObject({ name: `http ${NAME} ${owner}`, owner });
  expect(await ask('POST', {})).toMatchObject({ code: 'lock_held', holder: { owner } });
  expect(await ask('POST', { größe: 1 })).toMatchObject({ errors: [{ pointer: '/größe' }] });
});

test.each(OWNERS)('over holdfast.v1.json, owner %s', async (owner) => {
  const client = await Client.open(rig.url, 'holdfast.v1.json');
  const name = `json ${NAME} ${owner}`;
  client.ws.send(JSON.stringify([{ id: 'für', op: 'acquire', name, owner }]));
  expect(await jsonResponses(client, 1)).toMatchObject([{ id: 'für', status: 201, name, owner }]);
  client.ws.send(JSON.stringify({ id: 2, op: 'acquire', name }));
  expect(await jsonResponses(client, 1)).toMatchObject([{ id: 2, status: 409, holder: { owner } }]);
  client.ws.close();
});

test.each(OWNERS)('over holdfast.v1.bin, owner %s', async (owner) => {
  const client = await Client.open(rig.url, 'holdfast.v1.bin');
  const name = `bin ${NAME} ${owner}`;
  const acquire = { kind: Kind.acquire, name, ttlMs: 30_000 };
  client.ws.send(frameOf({ ...acquire, id: 1, owner, token: Buffer.alloc(16, 1) }));
  expect(await binaryResponses(client, 1)).toMatchObject([{ id: 1, status: 201 }]);
  client.ws.send(frameOf({ ...acquire, id: 2, token: Buffer.alloc(16, 2) }));
  expect(await binaryResponses(client, 1)).toMatchObject([{ id: 2, status: 409, owner }]);
  client.ws.close();
});
