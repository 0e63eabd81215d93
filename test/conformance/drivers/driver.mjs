/** Runs the commands of test/conformance/driver.ts with the TypeScript client. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import split from 'split2';
import { setTimeout as sleep } from 'node:timers/promises';
import { Holdfast } from 'holdfast/client';
import { http } from 'holdfast/client/http';

/** After the end of its input, the driver ends by itself, or fails after this time. */
const ORPHAN_MS = 30_000;

const objects = new Map();
const aborters = new Map();

function optionsOf({ id, ttlMs, waitMs, lockDelayMs, maxHoldMs, shared, limit, permits, owner, metadata }) {
  const { signal } = aborters.set(id, new AbortController()).get(id);
  const mode = limit ? 'semaphore' : shared ? 'shared' : undefined;
  return { ttlMs, waitMs, lockDelayMs, maxHoldMs, mode, limit, permits, owner, metadata, signal };
}

function keep({ id }, held) {
  objects.set(id, held);
  return held && [held].flat().map((lock) => lock.fencingToken);
}

const consultedRoutes = new Set();
let tosses = 0;

/** Makes each server seem to own a slot by chance, and returns once the client chooses between two connections. */
async function misroute(client) {
  const { Routes } = await import(new URL('routing/routes.js', import.meta.resolve('holdfast/client')));
  Routes.prototype.owns = function () {
    consultedRoutes.add(this);
    return createHash('sha256').update(`${process.env.HOLDFAST_TEST_SEED} ${tosses++}`).digest()[0] < 128;
  };
  for (let connections = 0; connections < 2; await sleep(50)) {
    consultedRoutes.clear();
    const reading = client.get('warm-up');
    connections = consultedRoutes.size;
    await reading;
  }
}

const OPS = {
  async open(_, { id, urls, clusterId, apiKey, tokenFile, timeoutMs, earlyRelease, transport, routing }) {
    const token = tokenFile && (() => readFile(tokenFile, 'utf8'));
    objects.set(
      id,
      new Holdfast({
        url: urls,
        clusterId,
        apiKey: token ?? apiKey,
        timeoutMs,
        earlyRelease,
        transport: transport && http,
        routing,
      }),
    );
    if (routing && process.env.HOLDFAST_TEST_ROUTING) await misroute(objects.get(id));
  },
  acquire: async (client, c) => keep(c, await client.acquire(c.name, optionsOf(c))),
  try: async (client, c) => keep(c, await client.tryAcquire(c.name, optionsOf(c))),
  elect: async (client, c) => keep(c, await client.elect(c.name, optionsOf(c))),
  acquireAll: async (client, c) => keep(c, await client.acquireAll(c.names, optionsOf(c))),
  adopt: async (client, c) => keep(c, await client.adopt(c.handle, { maxHoldMs: c.maxHoldMs })),
  campaign: (client, c) => void objects.set(c.id, client.elect(c.name, optionsOf(c))[Symbol.asyncIterator]()),
  nextLeadership: async (leaderships, c) => keep(c, (await leaderships.next()).value),
  resign: async (leaderships) => void (await leaderships.return()),
  work(_, { id }) {
    const work = {};
    work.started = new Promise((resolve) => (work.start = resolve));
    work.fails = new Promise((resolve) => (work.end = resolve));
    objects.set(id, work);
  },
  async once(client, c) {
    const work = objects.get(c.work);
    const { ran } = await client.once(c.name, c.key, { ...optionsOf(c), keepMs: c.keepMs }, async (lock) => {
      work.start(lock);
      if (await work.fails) throw new Error('the work failed');
    });
    return ran;
  },
  started: async (work, c) => keep(c, await work.started),
  wasTold: async (work) => (await work.started).signal.aborted,
  endWork: (work, { fails }) => work.end(fails),
  cancel: (_, { target }) => aborters.get(target).abort({ code: 'cancelled', message: 'cancelled' }),
  get: (client, { name }) => client.get(name),
  verify: async (client, { name, fencingToken }) => (await client.verify(name, fencingToken)).current,
  watch: (client, c) =>
    void objects.set(c.id, client.watch(c.name, { signal: optionsOf(c).signal, timeoutMs: c.timeoutMs })),
  next: async (watch) => (await watch.next()).value,
  async session(client, { id, ttlMs, owner }) {
    objects.set(id, await client.session({ ttlMs, owner }));
    return [];
  },
  async list(client, { prefix, owner, limit }) {
    const states = [];
    for await (const state of client.list({ prefix, owner, limit })) states.push(state);
    return states;
  },
  forceRelease: (client, { name, reason, fencingToken }) =>
    client.forceRelease(name, { reason, fencingToken }),
  close: (client, { graceMs, releaseLocks, release }) => client.close({ graceMs, releaseLocks, release }),
  remaining: (held) => held.remainingMs(),
  assertHeld: (held) => held.assertHeld(),
  async leaveBlock(held) {
    await using _ = held;
  },
  async lost({ signal }) {
    if (!signal.aborted) await once(signal, 'abort');
    return signal.reason.reason ?? signal.reason.code;
  },
  renew: (held, { ttlMs, metadata }) => held.renew({ ttlMs, metadata }),
  release: (held, { keepMs }) => (held.end ? held.end() : held.release({ keepMs })),
  downgrade: (held) => held.downgrade(),
  detach: (held) => held.detach(),
};

process.stdin.pipe(split()).on('data', async (line) => {
  const command = JSON.parse(line);
  const { id } = command;
  try {
    console.log(JSON.stringify({ id, result: await OPS[command.op](objects.get(command.target), command) }));
  } catch ({ message, cause, code, reason, workReturned, holder, queueLength, retryAfterMs }) {
    const error = { message, code, reason, workReturned, owner: holder?.owner, queueLength, retryAfterMs };
    console.log(JSON.stringify({ id, error: { ...error, cause: cause?.message } }));
  }
});
process.stdin.on('end', () => {
  for (const target of aborters.keys()) OPS.cancel(undefined, { target });
  setTimeout(() => process.exit(1), ORPHAN_MS).unref();
});
