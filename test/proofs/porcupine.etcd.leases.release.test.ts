/** The checker must accept what a correct lock can do, and reject histories that were tampered with. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Contenders } from '../../harness/chaos/contenders.ts';
import { Stage } from '../e2e/stores.ts';
import { until } from '../../harness/patience.ts';
import { STATUS_UNKNOWN, type Attempt } from '../../harness/proofs/history.ts';
import { checkLinearizable, porcupineMissing } from '../../harness/proofs/porcupine.ts';

const TTL_MS = 100;

/** An attempt of `client` that is sent at `sentAt` and takes 1 ms. */
function at(sentAt: number, client: string, op: string, status: number, fencingToken = 0): Attempt {
  const promisedUntil = status === 200 || status === 201 ? sentAt + TTL_MS : 0;
  const times = { sentAt, endedAt: sentAt + 1, promisedUntil, releasedAt: 0 };
  return { op, name: 'x', lockToken: client, status, fencingToken, ttlMs: promisedUntil && TTL_MS, ...times };
}

/** A release by `a` that is sent at 10, gets the event `released` at 11, and ends with `status` at 30. */
function early(status: number): Attempt {
  return { ...at(10, 'a', 'release', status), releasedAt: 11, endedAt: 30 };
}

const GRANTED = at(0, 'a', 'acquire', 201, 5);
const UNKNOWN = at(0, 'a', 'acquire', STATUS_UNKNOWN);

const POSSIBLE: Record<string, Attempt[]> = {
  'a grant after a release': [GRANTED, at(10, 'a', 'release', 204), at(20, 'b', 'acquire', 201, 7)],
  'a grant that overlaps the release': [
    GRANTED,
    at(10, 'b', 'acquire', 201, 7),
    at(10.5, 'a', 'release', 204),
  ],
  'a grant after the TTL': [GRANTED, at(200, 'b', 'acquire', 201, 7), at(210, 'a', 'release', 410)],
  'an unknown acquire that never took effect': [UNKNOWN, at(10, 'b', 'acquire', 201, 1)],
  'an unknown acquire that a retry finds granted': [
    UNKNOWN,
    at(10, 'b', 'acquire', 409, 3),
    at(20, 'a', 'acquire', 200, 3),
    at(30, 'a', 'release', 204),
  ],
  'an unknown acquire that takes effect much later': [
    UNKNOWN,
    at(10, 'b', 'acquire', 201, 1),
    at(20, 'b', 'release', 204),
    at(900, 'c', 'acquire', 409, 3),
  ],
  'an unknown release that takes effect later': [
    GRANTED,
    at(10, 'a', 'release', STATUS_UNKNOWN),
    at(20, 'b', 'acquire', 409, 5),
    at(30, 'b', 'acquire', 201, 7),
  ],
  'a grant before an early release is confirmed': [GRANTED, early(204), at(20, 'b', 'acquire', 201, 7)],
  'a rejection that overlaps the event of an early release': [
    GRANTED,
    early(204),
    at(10.5, 'b', 'acquire', 409, 5),
  ],
  'a rejection before the final response to a plain release': [
    GRANTED,
    { ...early(204), releasedAt: 0 },
    at(20, 'b', 'acquire', 409, 5),
  ],
  'an early release that is undone, and then retried': [
    GRANTED,
    early(STATUS_UNKNOWN),
    at(40, 'b', 'acquire', 409, 5),
    at(50, 'a', 'release', 204),
    at(60, 'b', 'acquire', 201, 7),
  ],
  'an early release that is committed, but never confirmed': [
    GRANTED,
    early(STATUS_UNKNOWN),
    at(20, 'b', 'acquire', 201, 7),
    at(50, 'a', 'release', 410),
  ],
  'a claim that ends with its TTL, because its early release was rejected': [
    GRANTED,
    early(503),
    at(40, 'b', 'acquire', 409, 5),
    at(200, 'b', 'acquire', 201, 7),
  ],
  'an early release with a TTL of 60 s': [{ ...GRANTED, ttlMs: 60_000 }, early(204)],
};

const IMPOSSIBLE: Record<string, Attempt[]> = {
  'two holders': [GRANTED, at(10, 'b', 'acquire', 201, 7)],
  'a grant within a renewed TTL': [GRANTED, at(90, 'a', 'renew', 200, 5), at(150, 'b', 'acquire', 201, 7)],
  'a fencing token that is used twice': [GRANTED, at(200, 'b', 'acquire', 201, 5)],
  'a claim that is lost within its TTL': [GRANTED, at(10, 'a', 'renew', 410)],
  'a renewal that changes the fencing token': [GRANTED, at(10, 'a', 'renew', 200, 6)],
  'a release by a former holder': [GRANTED, at(200, 'b', 'acquire', 201, 7), at(210, 'a', 'release', 204)],
  'a released claim that comes back': [GRANTED, at(10, 'a', 'release', 204), at(20, 'b', 'acquire', 409, 5)],
  'a rejected acquire that took effect': [at(0, 'a', 'acquire', 503), at(10, 'b', 'acquire', 409, 1)],
  'a rejected release that took effect': [
    GRANTED,
    at(10, 'a', 'release', 503),
    at(20, 'b', 'acquire', 201, 7),
  ],
  'two grants from one unknown acquire': [
    UNKNOWN,
    at(10, 'b', 'acquire', 409, 1),
    at(900, 'b', 'acquire', 409, 3),
  ],
  'a rejection by a claim after the event of its confirmed early release': [
    GRANTED,
    early(204),
    at(20, 'b', 'acquire', 409, 5),
  ],
  'a renewal after the event of a confirmed early release': [
    GRANTED,
    early(204),
    at(20, 'a', 'renew', 200, 5),
  ],
  'a grant before an early release was sent': [GRANTED, at(5, 'b', 'acquire', 201, 7), early(STATUS_UNKNOWN)],
  'a grant that rests on an early release which is then rejected': [
    GRANTED,
    early(503),
    at(20, 'b', 'acquire', 201, 7),
  ],
  'an early release that is undone after a later grant': [
    GRANTED,
    early(STATUS_UNKNOWN),
    at(20, 'b', 'acquire', 201, 7),
    at(40, 'c', 'acquire', 409, 5),
  ],
  'an early release that is undone after its confirmation': [
    GRANTED,
    early(204),
    at(40, 'b', 'acquire', 409, 5),
  ],
  'an early release of a claim that is not held': [early(410)],
  'an early release with a TTL over 60 s': [{ ...GRANTED, ttlMs: 60_001 }, early(STATUS_UNKNOWN)],
  'a status that the model does not know': [at(0, 'a', 'acquire', 500)],
};

describe.skipIf(porcupineMissing)('the model', () => {
  test.each(Object.entries(POSSIBLE))('accepts %s', async (_, history) => {
    expect(await checkLinearizable(history)).toEqual([]);
  });

  test.each(Object.entries(IMPOSSIBLE))('rejects %s', async (_, history) => {
    expect(await checkLinearizable(history)).toEqual([expect.stringContaining('x is not linearizable')]);
  });
});

describe.skipIf(porcupineMissing)('the history of a real server', () => {
  const stage = new Stage('embedded');
  let history: Attempt[];
  /** The first two grants, in the order of their fencing tokens. */
  let first: Attempt;
  let second: Attempt;

  beforeAll(async () => {
    await stage.open();
    const { wsUrl } = await stage.start();
    const settings = { names: ['x'], sockets: 2, clientsPerSocket: 3, ttlMs: 60_000 };
    const contenders = new Contenders({ wsUrl: () => wsUrl, ...settings });
    contenders.start();
    await until(() => contenders.held.length >= 10 && contenders.earlyReleases >= 3);
    await contenders.stop();
    history = contenders.history;
    const grants = history.filter(({ status }) => status === 201);
    [first, second] = grants.sort((a, b) => a.fencingToken - b.fencingToken);
  });
  afterAll(() => stage.close());

  test('is accepted', async () => {
    expect(await checkLinearizable(history)).toEqual([]);
  });

  test('is rejected without one of its releases', async () => {
    const doctored = history.filter(({ op, lockToken }) => op !== 'release' || lockToken !== first.lockToken);
    expect(await checkLinearizable(doctored)).toHaveLength(1);
  });

  test('is rejected if an acquire sees a claim between the two responses to its early release', async () => {
    const { lockToken, releasedAt, endedAt } = history.find((one) => one.releasedAt > 0)!;
    const { fencingToken } = history.find((one) => one.lockToken === lockToken && one.status === 201)!;
    const sentAt = (releasedAt + endedAt) / 2;
    const rejection = { ...at(sentAt, 'late', 'acquire', 409, fencingToken), endedAt };
    expect(await checkLinearizable([...history, rejection])).toHaveLength(1);
  });

  test('is rejected if a fencing token falls', async () => {
    const doctored = history.map((attempt) =>
      attempt.fencingToken === second.fencingToken ? { ...attempt, fencingToken: 0 } : attempt,
    );
    expect(await checkLinearizable(doctored)).toHaveLength(1);
  });
});
