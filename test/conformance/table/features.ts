/** The features of the table. Each makes calls that the witness blocks, and knows what they keep meanwhile. */
import { expect } from 'vitest';
import { WebSocket } from 'ws';
import { until } from '../../../harness/patience.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { QUEUE_PAUSE_MS_MAX, TIMEOUT_MS } from '../../../src/client/limits.ts';
import type { Client, Held, Session } from '../driver.ts';
import { fillQueue } from '../full-queue.ts';
import { Call, type Cell } from './cell.ts';

const WAIT = { waitMs: 3_600_000 };
const GROUP_LOCKS = 20;
/** Under the table's rate limit, this many acquires take longer than the timeout of a call. */
const LARGE_GROUP_LOCKS = 400;
/** A group that retries all its throttled acquires at once needs more, and takes the turns of other calls. */
const REQUESTS_PER_LOCK_MAX = 4;

export interface Work {
  /** Calls without a time limit that wait when the condition begins. */
  readonly earlier: readonly Call[];
  /** Makes more calls without a time limit, under the condition. */
  later(): readonly Call[];
  /** Makes a call whose lock stays blocked, and returns when it waits. */
  expiring?(waitMs: number): Promise<Call>;
  /** Checks what the calls keep while they are blocked. */
  expectKept?(): Promise<void>;
  /** Frees what the earlier calls wait for. */
  unblock(): Promise<unknown>;
  /** Checks the results of the earlier and the later calls, in that order. */
  expectResults?(results: any[]): void;
  /** A watch with a timeout of its own, whose lock may be on a shard that is down. */
  readonly timedWatch?: Call;
  readonly session?: Session;
}

export interface Feature {
  /** Runs on the healthy service. */
  prepare(cell: Cell): Promise<Work>;
  /** Only TypeScript has it. */
  readonly isDirect?: true;
  /** The client holds a lock or a session while these calls wait. */
  readonly holdsLocks?: true;
}

/** Returns the indexes of the held locks. One on a shard that is down can't be read, and counts as free. */
async function heldAmong({ service }: Cell, names: readonly string[]): Promise<number[]> {
  const isHeld = async (name: string) => !service.isDown?.(name) && (await service.witness.get(name)).held;
  return (await Promise.all(names.map(isHeld))).flatMap((held, i) => (held ? [i] : []));
}

/** Makes a call that waits for `name`, which the witness holds. */
async function waitingFor(cell: Cell, name: string, result: Promise<Held>): Promise<Call> {
  const call = new Call(result);
  await cell.untilQueued(name, call);
  return call;
}

/** Single waits, in a client or a session. */
async function singleWaits(cell: Cell, locker: Client | Session, count: number, more: number): Promise<Work> {
  const { witness } = cell.service;
  const [names, never] = [cell.names('earlier', count), cell.name('never', true)];
  const [blockers] = await Promise.all([witness.acquireAll(names), witness.acquire(never)]);
  return {
    earlier: await Promise.all(names.map((name) => waitingFor(cell, name, locker.acquire(name, WAIT)))),
    later: () => cell.names('later', more).map((name) => new Call(locker.acquire(name, WAIT))),
    expiring: (waitMs) => waitingFor(cell, never, locker.acquire(never, { waitMs })),
    async expectKept() {
      for (const name of names.filter((one) => !cell.service.isDown?.(one)))
        await until(async () => expect(await cell.queueLength(name), 'waiters').toBe(1));
    },
    unblock: () => blockers.release(),
  };
}

export const group: Feature = {
  holdsLocks: true,
  async prepare(cell) {
    const { client, service } = cell;
    const [names, never] = [cell.names('earlier', GROUP_LOCKS), cell.names('never', GROUP_LOCKS)];
    const large = cell.names('later', service.hasRateLimit ? LARGE_GROUP_LOCKS : GROUP_LOCKS);
    const [blocker] = await service.witness.acquireAll([names[1], never[1]]);
    const waiting = await waitingFor(cell, names[1], client.acquireAll(names, WAIT));
    const rival = service.witness.acquire(names[1], WAIT);
    const rivalsTurn = new Call(rival.then(async (lock) => (await lock.release(), lock.fencingToken)));
    await until(async () => (await cell.queueLength(names[1])) === 2);
    return {
      earlier: [waiting],
      later: () => [new Call(client.acquireAll(large, WAIT))],
      expiring: (waitMs) => waitingFor(cell, never[1], client.acquireAll(never, { waitMs })),
      async expectKept() {
        // "With a wait, it keeps only the locks that sort before it." The witness has the second one.
        await until(async () => expect(await heldAmong(cell, names)).toEqual([0, 1]));
        await until(async () => {
          const held = await heldAmong(cell, large.slice(0, GROUP_LOCKS));
          expect(held).toEqual([...held.keys()]);
        });
      },
      unblock: () => blocker.release(),
      expectResults([small, all]: Held[]) {
        expect([small.fencingTokens.length, all.fencingTokens.length]).toEqual([names.length, large.length]);
        const requests = cell.taps
          .flatMap((tap) => tap.requests)
          .filter(({ name }) => name?.includes('/later/'));
        if (service.hasRateLimit)
          expect(requests.filter(({ op }) => op === 'acquire').length, 'acquires').toBeLessThan(
            REQUESTS_PER_LOCK_MAX * large.length,
          );
        expect(rivalsTurn.outcome, 'a later waiter').toBe('open');
      },
    };
  },
};

export const longQueue: Feature = {
  async prepare(cell) {
    const { client, service, taps } = cell;
    const name = cell.name('queue', true);
    const socket = new WebSocket(service.owner.wsUrl, { headers: service.headersOf() });
    const unblock = await fillQueue(
      service.witness,
      socket.on('error', () => undefined),
      name,
    );
    const wait = (owner: string, waitMs = WAIT.waitMs) =>
      new Call(client.acquire(name, { waitMs, shared: true, owner }));
    const sentOwners = () =>
      new Set(taps.flatMap((tap) => tap.requests.flatMap((one) => (one.name === name ? [one.owner] : []))));
    // Before the first rejection each wait is sent, which shows that the driver has made its call.
    const deliveries = taps.map((tap) => tap.delayAcquires());
    const earlier: Call[] = [];
    for (const owner of ['first', 'second', 'third', 'fourth']) {
      earlier.push(wait(owner));
      await until(() => sentOwners().has(owner));
    }
    for (const deliver of deliveries) deliver();
    // The responses of one lock are in order, so the client then has all rejections.
    await client.get(name);
    return {
      earlier,
      later: () => [wait('newcomer')],
      expiring: async (waitMs) => wait('expiring', waitMs),
      async expectKept() {
        for (const tap of taps) tap.requests.length = 0;
        await pause(4 * QUEUE_PAUSE_MS_MAX);
        const others = [...sentOwners()].filter((owner) => owner && owner !== 'first');
        expect(others, 'retried besides the oldest').toEqual([]);
      },
      unblock,
      expectResults(locks: Held[]) {
        const tokens = locks.map(({ fencingToken }) => fencingToken);
        expect(tokens, 'the order of the grants').toEqual(tokens.toSorted((a, b) => a - b));
      },
    };
  },
};

export const watch: Feature = {
  async prepare(cell) {
    const names = cell.names('watched', 4);
    const blockers = await cell.service.witness.acquireAll(names);
    const untilFree = async (watching: ReturnType<Client['watch']>) =>
      (await watching)(({ holders }) => holders.length === 0);
    const watches = names.slice(1).map((name) => cell.client.watch(name));
    // Its end must not affect the other watch of that lock.
    const timed = cell.client.watch(names[2], TIMEOUT_MS);
    for (const watching of [...watches, timed]) await (await watching)(({ holders }) => holders.length === 1);
    return {
      earlier: watches.map((watching) => new Call(untilFree(watching))),
      timedWatch: new Call(untilFree(timed)),
      // One of them joins an earlier watch of its lock.
      later: () => names.slice(0, 2).map((name) => new Call(untilFree(cell.client.watch(name)))),
      unblock: () => blockers.release(),
    };
  },
};

/** Enough to make the session wide. */
const NEW_SESSION_WAITS = 110;

export const newSession: Feature = {
  holdsLocks: true,
  async prepare(cell) {
    const session = await cell.client.session();
    const waits = await singleWaits(cell, session, 3, NEW_SESSION_WAITS);
    return {
      ...waits,
      session,
      async expectKept() {
        if (cell.service.isDown) {
          // The session's id decides whether it is stored in the shard that is down. If so, it can't acquire a lock
          // in the other shard either, and a change of servers costs its waits their positions.
          const probe = new Call(session.acquire(cell.name('probe')));
          await probe.ended;
          if (probe.outcome !== 'ok') return expect(probe.outcome).toMatch(/^(shard_)?unavailable$/);
          await (await probe.result).release();
        }
        await waits.expectKept!();
      },
    };
  },
};

export const directRouting: Feature = {
  isDirect: true,
  async prepare(cell) {
    // Calls make the client open its other connections.
    await until(async () => {
      await cell.client.get(cell.name('warm-up'));
      return cell.taps.every((tap) => tap.openLinks > 0);
    });
    return singleWaits(cell, cell.client, 9, 40);
  },
};
