import { expect, test } from 'vitest';
import { CacheChecker } from '../../../src/api/cache/checker.ts';
import { Kind, KindFlag, Op } from '../../../src/platform/op.ts';
import { addAge } from '../../../src/protocol/binary/aged-response.ts';
import {
  addClaimEntry,
  OpResponse,
  ResponseBytes,
  beginStateResponse,
  endResponse,
} from '../../../src/protocol/binary/response.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';

const SLOT = 3;
const CHECKER = 9;
const CLIENT = 2;

interface State {
  readonly revision: number;
  readonly holder: number;
  readonly expiresInMs?: number;
}

/** A checker that samples every response, and an owner with this state. */
class Checked {
  readonly clock = new SteppedClock(10_000);
  owner: State = { revision: 1, holder: 1 };
  queries = 0;
  readonly delivered: number[] = [];
  readonly errors: object[] = [];
  readonly checker: CacheChecker;

  constructor() {
    this.checker = new CacheChecker({
      share: 1,
      slots: 8,
      clock: this.clock,
      random: Math.random,
      askOwner: ({ id, connection, flags }) => {
        expect([connection, flags]).toEqual([CHECKER, 0]);
        this.queries++;
        const { bytes } = responseOf(id, this.owner);
        this.checker.responses(bytes, 0, bytes.length);
      },
      deliver: (connection, source, at) =>
        this.delivered.push(connection, source.view.getUint32(at + 4, true)),
      reject: () => {},
      log: { error: (fields) => void this.errors.push(fields) },
    });
    this.checker.connection = CHECKER;
  }

  /** A client was given this state from the cache. */
  given(state: State): void {
    const { bytes } = responseOf(1, state, 200);
    this.checker.responded(readOf(1), bytes, 0);
  }
}

function readOf(id: number): Op {
  const op = new Op();
  op.kind = Kind.get;
  op.flags = KindFlag.cached.bit;
  op.bytes = Buffer.from('name');
  op.keyLength = 4;
  op.slot = SLOT;
  op.connection = CLIENT;
  op.id = id;
  return op;
}

function responseOf(id: number, { revision, holder, expiresInMs = 5_000 }: State, ageMs?: number) {
  const bytes = new ResponseBytes();
  const response = new OpResponse();
  Object.assign(response, { id, status: 200, revision, holderCount: 1, fencingToken: holder, expiresInMs });
  const start = beginStateResponse(bytes, response);
  addClaimEntry(bytes, response);
  if (ageMs !== undefined) addAge(bytes, start, 0, ageMs);
  endResponse(bytes, start);
  return { bytes };
}

test('equal states compare as the same, regardless of the remaining time', () => {
  const checked = new Checked();
  checked.given({ revision: 1, holder: 1, expiresInMs: 4_000 });
  expect(checked.checker.counts).toEqual({ same: 1, newer: 0, different: 0, old: 0 });
});

test('after another effect in the slot there is nothing to compare', () => {
  const checked = new Checked();
  checked.owner = { revision: 2, holder: 2 };
  checked.given({ revision: 1, holder: 1 });
  expect(checked.checker.counts).toEqual({ same: 0, newer: 1, different: 0, old: 0 });
});

test.each<[string, State]>([
  ['another holder at the same revision', { revision: 1, holder: 2 }],
  ['a revision that the owner has not reached', { revision: 2, holder: 1 }],
])('%s is counted as a bug and logged', (_, state) => {
  const checked = new Checked();
  checked.given(state);
  expect(checked.checker.counts).toMatchObject({ same: 0, different: 1 });
  expect(checked.errors).toEqual([{ result: 'different', slot: SLOT, given: state.revision, revision: 1 }]);
});

test('the owner is queried once per second for a revision, and every response is compared', () => {
  const checked = new Checked();
  for (let i = 0; i < 3; i++) checked.given({ revision: 1, holder: 1 });
  expect(checked.queries).toBe(1);
  checked.given({ revision: 1, holder: 2 });
  expect(checked.checker.counts).toMatchObject({ same: 3, different: 1 });
  checked.clock.advance(1_000);
  checked.given({ revision: 1, holder: 1 });
  expect(checked.queries).toBe(2);
});

test('a state from before the last second is too old', () => {
  const checked = new Checked();
  checked.owner = { revision: 5, holder: 5 };
  checked.given({ revision: 5, holder: 5 });
  checked.clock.advance(1_000);
  checked.given({ revision: 4, holder: 4 });
  expect(checked.checker.counts).toMatchObject({ newer: 1, old: 0 });
  checked.clock.advance(100);
  checked.given({ revision: 4, holder: 4 });
  expect(checked.checker.counts).toMatchObject({ newer: 1, old: 1 });
});

test('a read of a local slot is served, and checked if it came from memory', () => {
  const checked = new Checked();
  for (const [id, ageMs] of [
    [7, undefined],
    [8, 300],
  ] as const) {
    const op = readOf(id);
    checked.checker.watch(op);
    expect(op.connection).toBe(CHECKER);
    const { bytes } = responseOf(op.id, checked.owner, ageMs);
    checked.checker.responses(bytes, 0, bytes.length);
  }
  expect(checked.delivered).toEqual([CLIENT, 7, CLIENT, 8]);
  expect(checked.checker.counts).toEqual({ same: 1, newer: 0, different: 0, old: 0 });
});
