import { once } from 'node:events';
import * as https from 'node:https';
import { buffer } from 'node:stream/consumers';
import type { TLSSocket } from 'node:tls';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Authority, createAuthority } from '../../src/cli/dev/local-authority.ts';
import { type Certificate, readCertificate } from '../../src/platform/config/certificate.ts';
import { Exchange } from '../../src/api/transports/http/exchange.ts';
import type { Listener } from '../../src/api/transports/listeners/listener.ts';
import { newListener } from './rig/listener.ts';
import { type Rig, startRig } from './rig/rig.ts';

const SOCKETS = 200;
/** Both ends of a handshake run in this thread, and the listener closes a connection that needs over 10 s. */
const HANDSHAKES_AT_ONCE = 5;

describe('a front with TLS', () => {
  let authority: Authority;
  let rig: Rig;
  let listener: Listener;
  let first: Certificate;
  let second: Certificate;

  beforeAll(async () => {
    authority = await createAuthority(Date.now());
    [first, second] = [await certificate(), await certificate()];
    listener = newListener(undefined, first);
    rig = await startRig({ listener });
  });
  afterAll(() => rig.stop());

  async function certificate(): Promise<Certificate> {
    const folder = mkdtempSync(join(tmpdir(), 'holdfast-tls-test-'));
    const files = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') };
    const { cert, key } = await authority.issue();
    writeFileSync(files.cert, cert);
    writeFileSync(files.key, key);
    const read = readCertificate(files, Date.now());
    rmSync(folder, { recursive: true });
    return read;
  }

  /** Resolves with the status and the certificate that the client was shown, or with the error. */
  function get(
    options: https.RequestOptions = {},
  ): Promise<{ status?: number; shown?: string; error?: string }> {
    return new Promise((resolve) => {
      const all = { ca: authority.cert, agent: false, ...options } as const;
      const request = https.get(`https://127.0.0.1:${rig.port}/healthz`, all, (response) => {
        response.resume();
        resolve({ status: response.statusCode!, shown: shownTo(response.socket as TLSSocket) });
      });
      request.on('error', (error: NodeJS.ErrnoException) => resolve({ error: error.code ?? error.message }));
    });
  }

  const shownTo = (socket: TLSSocket): string => socket.getPeerX509Certificate()!.fingerprint256;
  const textOf = ({ fingerprint }: Certificate): string =>
    Buffer.from(fingerprint).toString('hex').toUpperCase().match(/../g)!.join(':');

  function open(): Promise<WebSocket> {
    const socket = new WebSocket(`wss://127.0.0.1:${rig.port}/v1/ws`, { ca: authority.cert });
    return new Promise((resolve, reject) => socket.once('open', () => resolve(socket)).once('error', reject));
  }

  function ping(socket: WebSocket): Promise<string> {
    const response = new Promise<string>((resolve) =>
      socket.once('message', (data) => resolve(String(data))),
    );
    socket.send('{"id":1,"op":"ping"}');
    return response;
  }

  test('serves TLS 1.2 and 1.3, but no older version', async () => {
    expect(await get()).toEqual({ status: 200, shown: textOf(first) });
    expect((await get({ maxVersion: 'TLSv1.2' })).status).toBe(200);
    const old = { minVersion: 'TLSv1.1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' } as const;
    expect((await get(old)).error).toBe('EPROTO');
    const withoutForwardSecrecy = {
      maxVersion: 'TLSv1.2',
      ciphers: 'AES128-SHA:ECDHE-ECDSA-AES128-SHA',
    } as const;
    expect((await get(withoutForwardSecrecy)).error).toBe('EPROTO');
    await expect(fetch(`http://127.0.0.1:${rig.port}/healthz`)).rejects.toThrow();
  });

  test('gives new connections a new certificate, and keeps the open ones', async () => {
    const sockets: WebSocket[] = [];
    while (sockets.length < SOCKETS)
      sockets.push(...(await Promise.all(Array.from({ length: HANDSHAKES_AT_ONCE }, open))));
    let closed = 0;
    for (const socket of sockets) socket.on('close', () => closed++);
    const asked = sockets.map(ping);
    await listener.replaceCertificate(second);
    expect(await get()).toEqual({ status: 200, shown: textOf(second) });
    expect(new Set(await Promise.all(asked))).toEqual(new Set(['{"id":1,"status":200}']));
    expect(new Set(await Promise.all(sockets.map(ping)))).toEqual(new Set(['{"id":1,"status":200}']));
    const late = await open();
    expect(await ping(late)).toBe('{"id":1,"status":200}');
    expect([rig.front.sockets, closed]).toEqual([SOCKETS + 1, 0]);
    for (const socket of [...sockets, late]) socket.terminate();
  });

  test('keeps a socket open while it responds to the start of a large burst', async () => {
    const socket = await open();
    const padding = ' '.repeat(3_000);
    const ids: number[] = [];
    socket.on('message', (data) => ids.push(JSON.parse(String(data)).id));
    const sent: number[] = [];
    // The kernel's buffers grow with each burst, until one read returns 512 KiB.
    for (let burst = 0; burst < 8; burst++) {
      for (let i = 0; i < 1_500; i++)
        socket.send(`{"id":${sent.push(sent.length + 1)},${padding}"op":"ping"}`);
      await new Promise<void>((resolve, reject) => {
        socket.on('message', () => ids.length === sent.length && resolve());
        socket.once('close', (code) => reject(new Error(`closed with ${code}`)));
      });
    }
    expect(ids).toEqual(sent);
    socket.terminate();
  });

  test('a response that is larger than the buffers of the kernel arrives whole', async () => {
    const bytes = Buffer.from(Uint32Array.from({ length: 3_000_000 }, (_, i) => i).buffer);
    const context = { isDraining: () => false, shedReport: { count: () => {} } };
    const other = newListener(
      (response, request) => new Exchange(context, response, request).file(200, {}, bytes),
      first,
    );
    onTestFinished(() => other.close());
    const url = `https://127.0.0.1:${await other.listen('127.0.0.1', 0)}/`;
    const [response] = await once(https.get(url, { ca: authority.cert, agent: false }), 'response');
    expect(bytes.equals(await buffer(response))).toBe(true);
  });

  test('nobody else can listen on the port', async () => {
    const other = newListener(undefined, second);
    await expect(other.listen('127.0.0.1', rig.port)).rejects.toThrow(/the port is in use/);
    await other.close();
  });
});
