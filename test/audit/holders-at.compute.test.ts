/** `holdfast audit history --at` against a model that knows the truth, with parts of the trail missing. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type Claim, holdersAt, type Trail } from '../../src/cli/client/holders-at.ts';
import type { ShownEvent } from '../../src/protocol/responses.ts';

const RUNS = { numRuns: 10_000 };
const timeOf = (number: number): string => new Date(Date.UTC(2026, 0) + number * 1_000).toISOString();

const steps = fc.array(
  fc.record({
    action: fc.constantFrom(
      'exclusive',
      'shared',
      'shared',
      'semaphore',
      'end',
      'end',
      'renew',
      'downgrade',
      'queue',
    ),
    pick: fc.nat(5),
    knowsStart: fc.boolean(),
  }),
  { minLength: 1, maxLength: 25, size: 'max' },
);
type Steps = typeof steps extends fc.Arbitrary<infer Value> ? Value : never;

/** Event `n` has number `n` and time `n`. `states[n]` are the holders after it. */
function play(script: Steps): { events: ShownEvent[]; states: Claim[][] } {
  const states: Claim[][] = [[]];
  const events = script.map(({ action, pick, knowsStart }, i): ShownEvent => {
    const number = i + 1;
    const held = [...states[i]];
    states.push(held);
    const base = { time: timeOf(number), number };
    const claim = held[pick % held.length];
    if (action === 'renew' && claim) return { ...base, ...claim, event: 'renewed' };
    if (action === 'downgrade' && claim && claim.mode === undefined) {
      held[0] = { ...claim, mode: 'shared' };
      return { ...base, ...held[0], event: 'downgraded' };
    }
    if (action === 'end' && claim) {
      held.splice(held.indexOf(claim), 1);
      const heldMs = (number - claim.fencingToken!) * 1_000;
      return { ...base, ...claim, event: 'released', ...(knowsStart && { heldMs }) };
    }
    const permits = action === 'semaphore' && pick < 2 ? 2 : undefined;
    const taken = held.reduce((sum, one) => sum + (one.permits ?? 1), permits ?? 1);
    const fits = held.length === 0 || (held[0].mode === action && taken <= (held[0].limit ?? Infinity));
    if (!fits || !['exclusive', 'shared', 'semaphore'].includes(action)) return { ...base, event: 'queued' };
    const mode = action === 'exclusive' ? undefined : action;
    held.push({ fencingToken: number, mode, limit: action === 'semaphore' ? 3 : undefined, permits });
    return { ...base, ...held.at(-1), event: 'granted' };
  });
  return { events, states };
}

function trailOf(events: readonly ShownEvent[]): Trail {
  async function* eventsFrom(from: string): AsyncIterable<ShownEvent> {
    yield* events.filter(({ time }) => time >= from).toReversed();
  }
  async function* eventsUpTo(to = '9'): AsyncIterable<ShownEvent> {
    yield* events.slice(0, events.findLastIndex(({ time }) => time <= to) + 1).toReversed();
  }
  return { events: eventsFrom(''), eventsFrom, eventsUpTo, latestTime: timeOf(100) };
}

async function ask(
  events: readonly ShownEvent[],
  at: number,
  more: Partial<Trail>,
): Promise<{ tokens: number[]; complete: boolean }> {
  const whole = await holdersAt({ ...trailOf(events), ...more }, timeOf(at));
  // A search that begins near that time, as in a long trail, can differ only in that later gaps don't spoil it.
  const { holders, complete } = await holdersAt({ ...trailOf(events), ...more }, timeOf(at), 3);
  if (whole.complete || !complete) expect([holders, complete]).toEqual([whole.holders, whole.complete]);
  return { tokens: tokensOf(holders.map(({ claim }) => claim)), complete };
}

const tokensOf = (claims: readonly Claim[]): number[] =>
  claims.map(({ fencingToken }) => fencingToken!).toSorted((a, b) => a - b);

it('names only real holders, and all of them if it says that the list is complete', async () => {
  const damage = fc.record({
    deleted: fc.nat(12),
    gapAt: fc.nat(25),
    gapLength: fc.nat(4),
    behind: fc.nat(3),
  });
  const source = fc.constantFrom('service', 'service without its shard', 'archive');
  await fc.assert(
    fc.property(steps, fc.nat(25), damage, source, async (script, when, lost, kind) => {
      const { events, states } = play(script);
      const at = when % states.length;
      const gapEnd = lost.gapAt + lost.gapLength;
      const last = kind === 'service without its shard' ? events.length - lost.behind : events.length;
      const kept = events.slice(0, Math.max(0, last)).flatMap((event): ShownEvent[] => {
        const { number, time } = event;
        if (lost.gapLength === 0 || gapEnd >= last) return [event];
        if (number > lost.gapAt && number <= gapEnd) return [];
        const gap = { event: 'gap', why: lost.gapAt === 0 ? 'before' : 'missing', number: gapEnd, time };
        return number === gapEnd + 1 ? [gap, event] : [event];
      });
      const trail = kept.filter(({ number }) => number > lost.deleted);
      const more =
        kind === 'archive'
          ? { hasBeginning: async () => lost.deleted === 0 }
          : { holdersNow: kind === 'service' ? states.at(-1)! : ('unknown' as const) };
      const { tokens, complete } = await ask(trail, at, more);
      expect(tokensOf(states[at])).toEqual(complete ? tokens : expect.arrayContaining(tokens));
    }),
    RUNS,
  );
});

it('knows all holders if the trail has no gap and an event of the lock up to that time', async () => {
  await fc.assert(
    fc.property(steps, fc.nat(24), fc.nat(24), async (script, when, cut) => {
      const { events, states } = play(script);
      const at = 1 + (when % events.length);
      const expected = { tokens: tokensOf(states[at]), complete: true };
      expect(await ask(events.slice(cut % at), at, { holdersNow: states.at(-1)! })).toEqual(expected);
      expect(await ask(events, at, { hasBeginning: async () => true })).toEqual(expected);
    }),
    { ...RUNS, numRuns: 3_000 },
  );
});

it('is right or says that it cannot tell if the clock was wrong for some events', async () => {
  // The first event has the right time. Without one, a clock that is behind looks like an earlier history.
  const wrong = fc.record({
    from: fc.integer({ min: 2, max: 25 }),
    count: fc.integer({ min: 1, max: 25 }),
    days: fc.constantFrom(-40, -1, 1, 40),
  });
  await fc.assert(
    fc.property(
      steps,
      fc.nat(24),
      wrong,
      fc.boolean(),
      async (script, when, { from, count, days }, isService) => {
        const { events, states } = play(script);
        const at = 1 + (when % events.length);
        const isWrong = (number: number): boolean =>
          number >= from && number < from + count && number <= events.length;
        const dated = events.map((event) =>
          isWrong(event.number) ? { ...event, time: timeOf(event.number + days * 86_400) } : event,
        );
        const more = isService ? { holdersNow: states.at(-1)! } : { hasBeginning: async () => true };
        const { tokens, complete } = await ask(dated, at, more);
        expect(tokensOf(states[at])).toEqual(complete ? tokens : expect.arrayContaining(tokens));
        if (days > 0 && !isWrong(at) && !isWrong(at + 1)) expect(complete).toBe(true);
      },
    ),
    { ...RUNS, numRuns: 3_000 },
  );
});

it('cannot tell after a small step that has put the events out of order', async () => {
  const actions = ['exclusive', 'end', 'exclusive', 'end'] as const;
  const { events } = play(actions.map((action) => ({ action, pick: 0, knowsStart: true })));
  const dated = (...seconds: number[]): ShownEvent[] =>
    events.map((event, i) => ({ ...event, time: timeOf(seconds[i]) }));
  const unknown = { tokens: [], complete: false };
  expect(await ask(dated(10, 20, 12, 14), 15, { holdersNow: [] })).toEqual(unknown);
  expect(await ask(dated(10, 20, 60, 40), 35, { holdersNow: [] })).toEqual(unknown);
  expect(await ask(dated(10, 20, 60, 40), 15, { holdersNow: [] })).toEqual({ tokens: [1], complete: true });
});

it('does not trust a trail that disagrees with the present holders', async () => {
  const granted = { time: timeOf(1), number: 1, event: 'granted', fencingToken: 1 };
  const released = { ...granted, time: timeOf(2), number: 2, event: 'released' };
  expect(await ask([granted], 5, { holdersNow: [] })).toEqual({ tokens: [], complete: false });
  expect(await ask([granted, released], 5, { holdersNow: [{ fencingToken: 9 }] })).toMatchObject({
    complete: false,
  });
});

it('does not look back across days that the archive lacks', async () => {
  const granted = { time: timeOf(1), number: 1, event: 'granted', fencingToken: 1 };
  expect(await ask([granted], 5, { completeSince: timeOf(3) })).toEqual({ tokens: [], complete: false });
});

it('shows a claim in the mode that it had at the time', async () => {
  const actions = ['exclusive', 'downgrade', 'end'] as const;
  const { events } = play(actions.map((action) => ({ action, pick: 0, knowsStart: true })));
  const modeAt = async (at: number) =>
    (await holdersAt(trailOf(events), timeOf(at))).holders.map(({ claim }) => claim.mode);
  expect([await modeAt(1), await modeAt(2)]).toEqual([[undefined], ['shared']]);
});

it('knows all holders of a semaphore whose permits are all taken', async () => {
  const claim = { fencingToken: 5, mode: 'semaphore', limit: 3, permits: 3 };
  const granted = { ...claim, time: timeOf(5), number: 5, event: 'granted' };
  expect(await ask([granted], 5, {})).toEqual({ tokens: [5], complete: true });
});

it('reads only the events around the given time, however many follow', async () => {
  const events = Array.from({ length: 50_000 }, (_, i): ShownEvent => {
    const event = i % 2 === 0 ? 'granted' : 'released';
    return { time: timeOf(i + 1), number: i + 1, event, fencingToken: i + 1 - (i % 2) };
  });
  const whole = trailOf(events);
  let read = 0;
  async function* counted(source: AsyncIterable<ShownEvent>): AsyncIterable<ShownEvent> {
    for await (const event of source) yield (read++, event);
  }
  const trail: Trail = {
    events: counted(whole.events),
    eventsFrom: (from, last) => counted(trailOf(events.slice(0, last.number)).eventsFrom(from, last)),
    eventsUpTo: (to) => counted(whole.eventsUpTo!(to)),
    latestTime: timeOf(60_000),
    holdersNow: [],
  };
  expect(await holdersAt(trail, timeOf(101))).toMatchObject({
    holders: [{ granted: { number: 101 }, ended: { number: 102 } }],
    complete: true,
  });
  expect(read).toBeLessThan(1_100);
});

it("takes a firing's events, which have its claim's fencing token, for neither a grant nor a holder", async () => {
  const events = ['granted', 'firing', 'expired', 'firing'].map((event, i): ShownEvent => ({
    event,
    number: i + 1,
    time: timeOf(i + 1),
    fencingToken: 1,
  }));
  const [granted, , ended] = events;
  const heldAt = (at: number) =>
    holdersAt({ ...trailOf(events), hasBeginning: async () => true }, timeOf(at));
  expect(await heldAt(2)).toMatchObject({ holders: [{ granted, ended }], complete: true });
  for (const at of [3, 4]) expect(await heldAt(at)).toMatchObject({ holders: [], complete: true });
});
