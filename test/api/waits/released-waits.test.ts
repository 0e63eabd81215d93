/** A client can release its wait through another process, and the owner remembers that only for a while. */
import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { type Op, OpFlag } from '../../../src/platform/op.ts';
import { StandingRig, TIMEOUT_MS } from './waits-rig.ts';

const IN_SESSION: Partial<Op> = { sessionAt: 6, sessionLength: 22 };

test.each<[string, Partial<Op>, string[]]>([
  ['in a session ends', IN_SESSION, ['rejected outcome_unknown']],
  ['in a session, with a generated token, goes on', { ...IN_SESSION, flags: OpFlag.madeToken }, []],
  ['without a session goes on', {}, []],
])('after half the request timeout without an owner, a wait %s', (_, fields, finals) => {
  const rig = new StandingRig();
  const client = rig.wait(60_000, fields);
  rig.queued(rig.last);
  // Time in the queue doesn't count.
  rig.pass(10 * TIMEOUT_MS);
  rig.fails(rig.last, 'outcome_unknown');
  rig.pass(TIMEOUT_MS / 2);
  expect(rig.sent).toHaveLength(2);
  rig.fails(rig.last, 'moving');
  rig.pass(LIMITS.resumeMsMax);
  expect(client.finals).toEqual(finals);
  expect(rig.sent).toHaveLength(3 - finals.length);
});
