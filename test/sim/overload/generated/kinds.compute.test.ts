/** The floods send every op that the code has, on every transport that has it. A new op needs a flood in kinds.ts. */
import { expect, test } from 'vitest';
import { Random } from '../../../../harness/random.ts';
import { TEST_SEED } from '../../../../harness/seed.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { Kind, KIND_NAMES } from '../../../../src/platform/op.ts';
import { runFor } from '../../growth/calm-cluster.ts';
import { Flood } from './flood.ts';
import { drawFlood, type FloodTransport, OPS_OF } from './kinds.ts';
import { World } from './scenario.ts';
import type { Request } from './wire.ts';

/** Only the server sends these. */
const NOT_FLOODED: readonly Kind[] = [
  Kind.sessionJoin,
  Kind.sessionActivate,
  Kind.stubRenew,
  Kind.stubEnd,
  Kind.confirm,
];
/** Enough for every flood to get past its preparation. */
const REQUESTS = LIMITS.holdersMax + 1;

/** One request of each form that the drawn floods send on each transport. */
function drawnRequests(): { transport: FloodTransport; request: Request }[] {
  const random = new Random(TEST_SEED);
  const kinds = Array.from({ length: 10_000 }, () => drawFlood(random, 1));
  const found = new Map<string, { transport: FloodTransport; request: Request }>();
  for (const kind of new Map(kinds.map((one) => [`${one.transport} ${one.op}`, one])).values()) {
    const { transport } = kind;
    const flood = new Flood(
      { ...kind, frameOps: 1 },
      `flood${found.size}`,
      () =>
        ([[request, onResponse]]) => {
          found.set(`${transport} ${request.op} ${Object.keys(request).length}`, { transport, request });
          onResponse('ok');
        },
    );
    flood.step(0, REQUESTS);
  }
  return [...found.values()];
}

const drawn = drawnRequests();

test('every public kind of op has a transport', () => {
  const names = Object.values(Kind).flatMap((kind) => (NOT_FLOODED.includes(kind) ? [] : [KIND_NAMES[kind]]));
  expect(Object.values(OPS_OF).flat()).toEqual(expect.arrayContaining(names));
});

test.each(Object.entries(OPS_OF))('every op is drawn for %s', (transport, ops) => {
  const sent = drawn.filter((one) => one.transport === transport).map(({ request }) => request.op);
  expect([...new Set(sent)].sort()).toEqual(ops.toSorted());
});

test('the server accepts every form of request', async () => {
  const world = await World.start({
    seed: 1,
    owners: 1,
    hasGateways: false,
    opsPerMs: 150,
    othersSpeedup: 1,
  });
  const outcomes = drawn.map(({ transport, request }) => {
    // A watch stays open.
    const one = { transport, request, outcome: request.op === 'watch' ? 'ok' : 'none' };
    const wire = world.connect({ transport, principal: '', address: 'flood', rate: undefined });
    wire([[request, (outcome) => (one.outcome = outcome)]]);
    return one;
  });
  await runFor(world.cluster, 1_000);
  const expected = ['ok', 'lock_held', 'wait_timeout', 'not_held', 'not_found', 'session_ended'];
  const clashes = ['mode_conflict', 'idempotency_mismatch'];
  expect(outcomes.filter(({ outcome }) => ![...expected, ...clashes].includes(outcome))).toEqual([]);
});
