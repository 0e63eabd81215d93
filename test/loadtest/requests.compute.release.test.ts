/** Checks the requests that the load driver sends, with a server that records them. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { WebSocketServer } from 'ws';
import { ClientsEngine } from '../../loadtest/clients/engine.ts';
import { FramesEngine } from '../../loadtest/frames/engine.ts';
import { optionsOf, readFlags } from '../../loadtest/options.ts';
import { failureOf } from '../../loadtest/results/summary.ts';
import { Writer } from '../../src/client/protocol/bytes.ts';
import { writeCall } from '../../src/client/transport/codec.ts';
import { Call } from '../../src/client/transport/call.ts';
import { Kind } from '../../src/platform/op.ts';

const readOptions = (args: readonly string[]) => optionsOf(readFlags(args));

const SENT_ONCE = 16;
const OUTCOME_UNKNOWN = 24;
const LOAD =
  '--workload client-example --rate 4000 --seconds 1 --warmup 0 --names 8 --ops-per-frame 4 --sockets 1';

const OWNER = 'orders@web-5d8f7c9b6-x2kqp:471';

/** Cuts off an acquire's owner, after which every request ends with its token. */
const withoutOwner = (request: Buffer): Buffer =>
  request[2] === Kind.acquire ? request.subarray(0, request.length - request.readUInt16LE(15)) : request;
const tokenOf = (request: Buffer): string => withoutOwner(request).subarray(-22).toString();

function response(request: Buffer, status: number, fencingToken = 0): Buffer {
  const bytes = Buffer.alloc(32);
  bytes.writeUInt32LE(bytes.length);
  request.copy(bytes, 4, 4, 8);
  bytes.writeUInt16LE(status, 8);
  bytes[10] = status === 504 ? OUTCOME_UNKNOWN : 0;
  bytes[11] = status === 201 ? 1 : 0;
  bytes.writeUInt32LE(fencingToken, 12);
  return bytes;
}

type Engine = FramesEngine | ClientsEngine;
type EngineClass = typeof FramesEngine | typeof ClientsEngine;

async function run(
  Engine: EngineClass,
  flags: string[],
  respond: (request: Buffer, engine: Engine) => Buffer | Promise<Buffer>,
  newest = 'holdfast.v1.1.bin',
) {
  const handleProtocols = (offered: Set<string>): string =>
    offered.has(newest) ? newest : 'holdfast.v1.bin';
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0, handleProtocols });
  await once(server, 'listening');
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const engine = new Engine(readOptions(['--url', url, ...LOAD.split(' '), ...flags]).settings, () => {});
  server.on('connection', (socket) =>
    socket.on('message', async (frame: Buffer) => {
      for (let at = 0; at < frame.length;)
        socket.send(await respond(frame.subarray(at, (at += frame.readUInt16LE(at))), engine));
    }),
  );
  return engine.run({ ready: async () => performance.now() }).finally(() => server.close());
}

/** Every acquire gets a `queued` event first, and every third one has an unknown outcome. */
async function record(Engine: EngineClass, newest: string, ...flags: string[]) {
  const acquires: Buffer[] = [];
  const releases: Buffer[] = [];
  const granted = new Set<string>();
  const respond = (request: Buffer, engine: Engine): Buffer => {
    if (request[2] === Kind.release) {
      if (releases.push(request) === 24) engine.stop();
      return response(request, 204);
    }
    const isGranted = acquires.push(request) % 3 !== 0;
    if (isGranted) granted.add(tokenOf(request));
    return Buffer.concat([response(request, 100), response(request, isGranted ? 201 : 504, acquires.length)]);
  };
  const result = await run(Engine, flags, respond, newest);
  expect(Object.keys(result.errors)).toEqual(['outcome_unknown']);
  return { acquires, releases, granted };
}

describe.each([FramesEngine, ClientsEngine])('$name', (Engine) => {
  test("sends the TypeScript client's acquires, and marks only the releases of granted locks", async () => {
    const { acquires, releases, granted } = await record(Engine, 'holdfast.v1.1.bin');
    for (const request of acquires) {
      const name = withoutOwner(request)
        .subarray(-22 - request.readUInt16LE(12), -22)
        .toString();
      const call = new Call(Kind.acquire, name, tokenOf(request), 0);
      const out = new Writer();
      call.params = { ...call.params, owner: OWNER };
      writeCall(out, Object.assign(call, { id: request.readUInt32LE(4), ttlMs: 10_000, waitMs: 5_000 }));
      expect(request).toEqual(Buffer.from(out.view.buffer, out.view.byteOffset, out.length));
    }
    expect(new Set(acquires.map(tokenOf)).size).toBe(acquires.length);
    const flags = releases.map((request) => request[3]);
    expect(flags).toEqual(releases.map((request) => (granted.has(tokenOf(request)) ? SENT_ONCE : 0)));
    expect(new Set(flags).size).toBe(2);
  });

  test("does not measure the releases of the warm-up's backlog", async () => {
    let stall: Promise<void> | undefined;
    const flags = '--rate 400 --warmup 0.5 --seconds 0.5 --names 256'.split(' ');
    const result = await run(Engine, flags, async (request) => {
      await (stall ??= pause(600));
      return response(request, request[2] === Kind.release ? 204 : 201, 1);
    });
    expect(Math.abs(result.offered - 400)).toBeLessThanOrEqual(16);
    expect(result.achieved).toBeLessThanOrEqual(result.offered);
  });

  test.each(['client-example', 'renew'])(
    '%s retries its failed releases, and reports them',
    async (workload) => {
      // By lock token: the releases that it needs. Only the last of them succeeds.
      const held = new Map<string, number>();
      const result = await run(Engine, ['--workload', workload, '--rate', '16'], (request) => {
        const token = withoutOwner(request).subarray(-16).toString('hex');
        if (request[2] === Kind.renew) return response(request, 200, 1);
        const isAcquire = request[2] === Kind.acquire;
        const left = isAcquire ? 3 : held.get(token)! - 1;
        held.set(token, left);
        return response(request, isAcquire ? 201 : left > 0 ? 504 : 204, 1);
      });
      expect(new Set(held.values())).toEqual(new Set([0]));
      expect(failureOf(result)).toMatch(/ops failed: outcome_unknown 8(, unsent \d+)?$/);
    },
  );

  test('says that a server without the "sent once" option is too old', async () => {
    await expect(record(Engine, 'holdfast.v1.bin')).rejects.toThrow('the server is too old');
  });

  test('marks no release with --no-sent-once', async () => {
    const { releases } = await record(Engine, 'holdfast.v1.1.bin', '--no-sent-once');
    expect(new Set(releases.map((request) => request[3]))).toEqual(new Set([0]));
  });
});

test('an HTTP run whose server goes away ends, and reports the lost requests', async () => {
  const server = createServer((_, reply) => {
    server.close();
    reply.setHeader('connection', 'close').end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { settings } = readOptions(`${LOAD} --url ${url} --protocol http --rate 20 --drain 1`.split(' '));
  const result = await new ClientsEngine(settings, () => {}).run({ ready: async () => performance.now() });
  expect(failureOf(result)).toContain('connection lost');
});
