/** Admission over each protocol, with tiny limits and a worker that doesn't respond yet. */
import { randomUUID } from 'node:crypto';
import * as fc from 'fast-check';
import { Registry } from 'prom-client';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Exchange } from '../../../src/api/transports/http/exchange.ts';
import type { Limits } from '../../../src/platform/config/limit-relations.ts';
import { addOverloadMetrics } from '../../../src/platform/metrics/overload.ts';
import { Kind, PING } from '../../../src/platform/op.ts';
import { until } from '../../../harness/patience.ts';
import { setLimits } from '../../worker/rig.ts';
import { call, fresh, TOKEN, withToken } from '../rig/calls.ts';
import { type Rig, startRig } from '../rig/rig.ts';
import { binaryResponses, Client, frameOf, jsonResponses } from '../rig/sockets.ts';

const KINDS = { acquire: Kind.acquire, renew: Kind.renew, release: Kind.release, get: Kind.get, ping: PING };
type Request = {
  readonly id: number;
  readonly op: keyof typeof KINDS;
  readonly name?: string;
  readonly lockToken?: string;
};
type Responses = { id: unknown; status: number }[];

interface Socket {
  readonly client: Client;
  send(...requests: Request[]): void;
  /** The status of each of the next responses, by id. */
  statuses(count: number): Promise<Record<number, number>>;
}

const tokenOf = ({ op, lockToken = TOKEN }: Request) =>
  op === 'get' || op === 'ping' ? undefined : lockToken;
const byId = (responses: Responses) => Object.fromEntries(responses.map(({ id, status }) => [id, status]));

const SOCKETS: Record<string, (rig: Rig) => Promise<Socket>> = {
  async binary({ url }) {
    const client = await Client.open(url, 'holdfast.v1.bin');
    const encode = (one: Request) => ({ ...one, kind: KINDS[one.op], token: tokenOf(one) ?? '' });
    return {
      client,
      send: (...requests) => client.ws.send(frameOf(...requests.map(encode))),
      statuses: async (count) => byId(await binaryResponses(client, count)),
    };
  },
  async JSON({ url }) {
    const client = await Client.open(url, 'holdfast.v1.json');
    const encode = (one: Request) => ({ ...one, lockToken: tokenOf(one) });
    return {
      client,
      send: (...requests) => client.ws.send(JSON.stringify(requests.map(encode))),
      statuses: async (count) => byId(await jsonResponses(client, count)),
    };
  },
};

/** Starts a process that holds the locks `a` and `b`, and whose worker then has a full backlog. */
async function busyRig(limits: Partial<Limits> = {}): Promise<Rig> {
  setLimits({ backlogOpsMax: 1, lightOpsMax: 0, renewalWaitMs: 600_000, shedCalmMs: 600_000, ...limits });
  const rig = await startRig({ requestTimeoutMs: 600_000 });
  onTestFinished(() => rig.stop());
  for (const name of ['a', 'b'])
    await call(rig, 'POST', `/v1/locks/${name}`, { lockToken: TOKEN, ttlMs: 60_000 });
  rig.worker.silent = true;
  for (let i = 0; i < 2; i++) call(rig, 'GET', '/v1/locks/a').catch(() => {});
  await until(() => rig.front.connections.open === 2);
  return rig;
}

const queued = (rig: Rig): number => rig.front.core.overload.state.queued;

describe.each(Object.keys(SOCKETS))('on a %s socket', (protocol) => {
  test('frames wait in order until the worker has room, but a ping does not', async () => {
    const rig = await busyRig();
    const socket = await SOCKETS[protocol](rig);
    socket.send({ id: 1, op: 'acquire', name: 'c' });
    socket.send(
      { id: 2, op: 'release', name: 'c' },
      { id: 3, op: 'ping' },
      { id: 4, op: 'renew', name: 'c' },
    );
    expect(await socket.statuses(1)).toEqual({ 3: 200 });
    expect(rig.front.connections.open).toBe(2);
    expect(queued(rig)).toBeGreaterThan(0);
    rig.worker.speak();
    expect(await socket.statuses(3)).toEqual({ 1: 201, 2: 204, 4: 410 });
    expect(queued(rig)).toBe(0);
  });

  test('a few large ops fill a worker too', async () => {
    const rig = await busyRig({ backlogOpsMax: 1_000, backlogBytesMax: 1 });
    const socket = await SOCKETS[protocol](rig);
    socket.send({ id: 1, op: 'acquire', name: 'c' }, { id: 2, op: 'ping' });
    expect(await socket.statuses(1)).toEqual({ 2: 200 });
    expect(queued(rig)).toBe(1);
    rig.worker.speak();
    expect(await socket.statuses(1)).toEqual({ 1: 201 });
  });

  test('upkeep passes the waiting requests, except those for its own lock', async () => {
    const rig = await busyRig();
    const socket = await SOCKETS[protocol](rig);
    const order: number[] = [];
    rig.worker.onOp = ({ kind }) => order.push(kind);
    socket.send({ id: 1, op: 'acquire', name: 'c' });
    socket.send(
      { id: 2, op: 'release', name: 'c' },
      { id: 3, op: 'renew', name: 'a' },
      { id: 4, op: 'release', name: 'b' },
    );
    await until(() => rig.front.connections.open === 4);
    rig.worker.speak();
    expect(await socket.statuses(4)).toEqual({ 1: 201, 2: 204, 3: 200, 4: 204 });
    expect(order.slice(2)).toEqual([Kind.renew, Kind.release, Kind.acquire, Kind.release]);
  });

  test("a bulk job's releases stay behind its own requests, but its renewals don't", async () => {
    const rig = await busyRig({ lightCallerRate: -1 });
    const socket = await SOCKETS[protocol](rig);
    const order: number[] = [];
    rig.worker.onOp = ({ kind }) => order.push(kind);
    socket.send({ id: 1, op: 'acquire', name: 'c' });
    socket.send({ id: 2, op: 'release', name: 'b' });
    socket.send({ id: 3, op: 'renew', name: 'a' }, { id: 4, op: 'renew', name: 'b' });
    await until(() => rig.front.connections.open === 3);
    rig.worker.speak();
    expect(await socket.statuses(4)).toEqual({ 1: 201, 2: 204, 3: 200, 4: 410 });
    expect(order.slice(2)).toEqual([Kind.renew, Kind.acquire, Kind.release, Kind.renew]);
  });

  test('a renewal that waits for a read of its lock soon takes that read along', async () => {
    const rig = await busyRig({ renewalWaitMs: 0 });
    const socket = await SOCKETS[protocol](rig);
    socket.send({ id: 1, op: 'get', name: 'a' }, { id: 2, op: 'renew', name: 'a' });
    await until(() => rig.front.connections.open === 4);
    rig.worker.speak();
    expect(await socket.statuses(2)).toEqual({ 1: 200, 2: 200 });
  });

  test('the requests for each lock take effect in order, however their frames are split', async () => {
    const rig = await busyRig({ lightOpsMax: 2 });
    const socket = await SOCKETS[protocol](rig);
    rig.worker.speak();
    await until(() => rig.front.connections.open === 0);
    const request = fc.record({
      op: fc.constantFrom('acquire', 'renew', 'release', 'get'),
      name: fc.constantFrom(...'wxyz'),
    });
    const frames = fc.array(fc.array(request, { minLength: 1, maxLength: 4 }), { minLength: 1 });
    const property = fc.property(frames, async (sent) => {
      const seen: string[] = [];
      let id = 0;
      rig.worker.onOp = ({ kind, bytes, keyAt }) => seen.push(`${String.fromCharCode(bytes[keyAt])}${kind}`);
      for (const frame of sent)
        socket.send(...frame.map((one) => ({ ...one, id: ++id, lockToken: randomUUID() })));
      await socket.statuses(id);
      const byLock = (all: string[]) => all.sort((a, b) => a[0].localeCompare(b[0]));
      expect(byLock(seen)).toEqual(byLock(sent.flat().map(({ op, name }) => `${name}${KINDS[op]}`)));
    });
    await fc.assert(property, { numRuns: 40 });
  });

  test('when too much waits, only new work is shed, and its caller is reported', async () => {
    const rig = await busyRig({ queuedOpsMax: 1 });
    const { overload } = rig.front.core;
    const socket = await SOCKETS[protocol](rig);
    socket.send(
      { id: 1, op: 'acquire', name: 'c' },
      { id: 2, op: 'renew', name: 'a' },
      { id: 3, op: 'get', name: 'a' },
      { id: 4, op: 'release', name: 'b' },
    );
    expect(await socket.statuses(2)).toEqual({ 1: 503, 3: 503 });
    rig.worker.speak();
    expect(await socket.statuses(2)).toEqual({ 2: 200, 4: 204 });

    await until(() => rig.logged.includes('overloaded: shedding requests of the heaviest callers'));
    expect(overload.state.shedCallers).toMatchObject([{ address: '127.0.0.1' }]);
    const registry = new Registry();
    addOverloadMetrics(registry, () => overload.state);
    expect(await registry.metrics()).toContain('holdfast_shed_total{principal=""} 2');
    expect(await registry.metrics()).toContain('holdfast_overloaded_total{reason="queue_full"} 2');
    expect(await registry.metrics()).toContain('holdfast_admission_state{state="shedding"} 1');
  });

  test('upkeep without room waits, whether it comes alone, before new work or among it', async () => {
    const rig = await busyRig({ renewalWaitMs: 0, upkeepShareOps: 0 });
    const socket = await SOCKETS[protocol](rig);
    const order: number[] = [];
    rig.worker.onOp = ({ kind }) => order.push(kind);
    socket.send({ id: 1, op: 'renew', name: 'a' });
    socket.send({ id: 2, op: 'get', name: 'a' }, { id: 3, op: 'renew', name: 'a' });
    await until(() => queued(rig) === 3);
    const { overload } = rig.front.core;
    overload.sweep(overload.settings.clock.now());
    expect([queued(rig), rig.front.connections.open]).toEqual([3, 2]);
    rig.worker.speak();
    expect(await socket.statuses(3)).toEqual({ 1: 200, 2: 200, 3: 200 });
    expect(order.slice(2)).toEqual([Kind.renew, Kind.get, Kind.renew]);
  });

  test("new work with room doesn't pass its socket's upkeep, nor force it through", async () => {
    const rig = await busyRig({ upkeepShareOps: 0, lightOpsMax: 1 });
    const socket = await SOCKETS[protocol](rig);
    socket.send(...[1, 2, 3].map((id): Request => ({ id, op: 'release', name: 'b' })));
    socket.send({ id: 4, op: 'acquire', name: 'b', lockToken: randomUUID() });
    await until(() => queued(rig) === 4);
    const { overload } = rig.front.core;
    await new Promise<void>((resolve) => overload.settings.clock.after(10, resolve));
    expect([queued(rig), rig.front.connections.open]).toEqual([4, 2]);
    rig.worker.speak();
    expect(await socket.statuses(4)).toMatchObject({ 1: 204, 4: 201 });
  });

  test('the releases among new work that is shed wait for room', async () => {
    const rig = await busyRig({ queuedOpsMax: 1, upkeepShareOps: 0 });
    const socket = await SOCKETS[protocol](rig);
    socket.send({ id: 1, op: 'get', name: 'b' }, { id: 2, op: 'release', name: 'b' });
    await until(() => rig.front.core.overload.isShedding);
    expect(rig.front.connections.open).toBe(2);
    rig.worker.speak();
    expect(await socket.statuses(2)).toEqual({ 1: 503, 2: 204 });
  });

  test('when too much upkeep waits, the socket with the most loses its oldest', async () => {
    const rig = await busyRig({ queuedOpsMax: 2, upkeepShareOps: 0 });
    const [light, heavy] = [await SOCKETS[protocol](rig), await SOCKETS[protocol](rig)];
    light.send({ id: 1, op: 'renew', name: 'a' });
    await until(() => queued(rig) === 1);
    for (const id of [1, 3])
      heavy.send({ id, op: 'renew', name: 'b' }, { id: id + 1, op: 'renew', name: 'b' });
    expect(await heavy.statuses(2)).toEqual({ 1: 503, 2: 503 });
    rig.worker.speak();
    expect([await light.statuses(1), await heavy.statuses(2)]).toEqual([{ 1: 200 }, { 3: 200, 4: 200 }]);
  });

  test.each(['closes', 'is told that the process stops'])(
    'if it %s, its upkeep still needs room',
    async (event) => {
      const rig = await busyRig({ upkeepShareOps: 0 });
      const socket = await SOCKETS[protocol](rig);
      if (event !== 'closes') rig.front.core.rejectClients();
      socket.send({ id: 1, op: 'acquire', name: 'c' }, { id: 2, op: 'release', name: 'b' });
      await until(() => queued(rig) > 0);
      socket.client.ws.terminate();
      await until(() => rig.front.sockets === 0);
      await new Promise<void>((resolve) => rig.front.core.overload.settings.defer(resolve));
      expect(rig.front.connections.open).toBe(2);
      rig.worker.speak();
      await until(() => !rig.worker.held.has('b') && rig.front.connections.open + queued(rig) === 0);
      expect([...rig.worker.held.keys()]).toEqual(['a']);
    },
  );

  test('after it has closed, its waiting releases are executed, and its acquires are not', async () => {
    const rig = await busyRig();
    const socket = await SOCKETS[protocol](rig);
    socket.send({ id: 1, op: 'acquire', name: 'c' }, { id: 2, op: 'release', name: 'b' });
    await until(() => queued(rig) > 0);
    socket.client.ws.terminate();
    await until(() => queued(rig) === 0);
    rig.worker.speak();
    await until(() => !rig.worker.held.has('b') && rig.front.connections.open === 0);
    expect([...rig.worker.held.keys()]).toEqual(['a']);
  });

  test('waiting requests get a response when the process stops', async () => {
    const rig = await busyRig();
    const socket = await SOCKETS[protocol](rig);
    socket.send({ id: 1, op: 'acquire', name: 'c' });
    await until(() => queued(rig) > 0);
    rig.front.core.rejectClients();
    expect(await socket.statuses(1)).toEqual({ 1: 503 });
    rig.worker.speak();
  });

  test.each(['socketRequestsMax', 'processRequestsMax'])('upkeep is admitted beyond %s', async (limit) => {
    const rig = await busyRig({ backlogOpsMax: 100, [limit]: limit === 'socketRequestsMax' ? 4 : 6 });
    const socket = await SOCKETS[protocol](rig);
    socket.send(...[1, 2, 3, 4].map((id): Request => ({ id, op: 'get', name: 'a' })));
    socket.send({ id: 5, op: 'get', name: 'a' }, { id: 6, op: 'release', name: 'b' });
    expect(await socket.statuses(1)).toEqual({ 5: 503 });
    rig.worker.speak();
    expect(await socket.statuses(5)).toMatchObject({ 4: 200, 6: 204 });
  });
});

describe('over HTTP', () => {
  const batch = (rig: Rig, ...ops: object[]) => call(rig, 'POST', '/v1/batch', { ops });
  const RELEASE = { op: 'release', name: 'b', lockToken: TOKEN };

  test('a batch waits until the worker has room, unless it is only upkeep', async () => {
    const rig = await busyRig();
    const batches = [batch(rig, { op: 'acquire', name: 'c' }), batch(rig, RELEASE)];
    await until(() => queued(rig) === 1 && rig.front.connections.open === 3);
    rig.worker.speak();
    expect((await Promise.all(batches)).map(({ body }) => body.results)).toMatchObject([
      [{ status: 201 }],
      [{ status: 204 }],
    ]);
  });

  test('a batch of upkeep waits if upkeep has filled the worker', async () => {
    const rig = await busyRig({ upkeepShareOps: 0 });
    const released = batch(rig, RELEASE);
    await until(() => queued(rig) === 1);
    rig.worker.speak();
    expect((await released).body.results).toMatchObject([{ status: 204 }]);
  });

  test.each([
    { op: 'acquire', name: 'c' },
    { op: 'renew', name: 'a', lockToken: TOKEN },
  ])('a batch of $op is shed whole, without being parsed', async (op) => {
    const rig = await busyRig({ upkeepShareOps: 0, queuedOpsMax: 1 });
    const parse = vi.spyOn(Exchange.prototype, 'fieldsOf');
    onTestFinished(() => parse.mockRestore());
    expect(await batch(rig, op, op, op)).toMatchObject({ status: 503, body: { code: 'overloaded' } });
    expect(parse).not.toHaveBeenCalled();
    expect(rig.front.core.overload.state.byReason.get('queue_full')).toBe(3);
  });

  test('a malformed batch is rejected when it gets its turn', async () => {
    const rig = await busyRig();
    const malformed = batch(rig, { op: 'acquire', name: 'c' }, { op: 'acquire' });
    await until(() => queued(rig) === 2);
    rig.worker.speak();
    expect(await malformed).toMatchObject({ status: 400, body: { code: 'bad_request' } });
  });

  test('a process that stops responds to the upkeep that waits', async () => {
    const rig = await busyRig();
    const { core } = rig.front;
    rig.worker.speak();
    await until(() => rig.front.connections.open === 0);
    const fullShare = vi.spyOn(core.overload.settings.backlogs, 'shareFilledTo').mockReturnValue(1);
    const released = batch(rig, RELEASE);
    await until(() => queued(rig) === 1);
    const leftBehind = core.drain(600_000).then(() => queued(rig));
    fullShare.mockRestore();
    expect(await leftBehind).toBe(0);
    expect((await released).body.results).toMatchObject([{ status: 204 }]);
  });

  test('while shedding, new work for a full worker is rejected, and upkeep is not', async () => {
    const rig = await busyRig({ queuedOpsMax: 1 });
    const mixed = batch(rig, { op: 'acquire', name: 'c' }, RELEASE);
    await until(() => rig.front.core.overload.isShedding);
    expect(await call(rig, 'POST', fresh(), {})).toMatchObject({ status: 503, body: { code: 'overloaded' } });
    const renewal = call(rig, 'PUT', '/v1/locks/a', undefined, withToken);
    await until(() => rig.front.connections.open === 4);
    rig.worker.speak();
    expect((await mixed).body.results).toMatchObject([{ code: 'overloaded' }, { status: 204 }]);
    expect(await renewal).toMatchObject({ status: 200 });
  });
});
