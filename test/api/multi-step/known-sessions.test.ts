import { expect, test } from 'vitest';
import { KnownSessions } from '../../../src/api/multi-step/sessions/known-sessions.ts';
import { principalOf, SessionName } from '../../../src/api/multi-step/sessions/session-name.ts';
import { Kind, Op } from '../../../src/platform/op.ts';
import { keyOf, opOf } from '../../lock/op-words.ts';

function nameOf(session: string, name = 'lock', principal = ''): SessionName {
  const op = opOf({ kind: 'acquire', name, session, principal });
  op.namespaceLength = name.indexOf('\0') + 1;
  return SessionName.ofClaim(op);
}

test('a name keeps its namespace, id and principal, whichever name was used before or after it', () => {
  const all = ['a', 'b', 'uuid:a'].flatMap((session) =>
    ['lock', 'x\0lock', 'y\0lock'].flatMap((name) =>
      ['', 'ci', 'cd'].map((by) => [session, name, by] as const),
    ),
  );
  const op = new Op();
  for (const other of all) {
    for (const [session, name, by] of all) {
      nameOf(...other);
      const own = nameOf(session, name, by);
      nameOf(...other);
      own.atStub(op, Kind.stubEnd, 0);
      const key = op.bytes.subarray(op.keyAt, op.keyAt + op.keyLength);
      expect([...key]).toEqual([...keyOf({ kind: 'stubEnd', name, session })]);
      expect(Buffer.from(principalOf(op)).toString()).toBe(by);
    }
  }
});

test('only the activated slots are active, until they or their session are forgotten', () => {
  const [known, name] = [new KnownSessions(), nameOf('a')];
  const active = (): number[] => [...Array(128).keys()].filter((slot) => known.isActive(name, slot));
  for (const slot of [0, 30, 31, 32, 95]) known.activated(name, slot);
  known.forgetSlot(name, 30);
  expect(active()).toEqual([0, 31, 32, 95]);
  known.forget(name);
  expect([active(), known.size]).toEqual([[], 0]);
});

test('the session that was unused for longest is evicted', () => {
  const known = new KnownSessions(4);
  for (const id of 'abac') known.activated(nameOf(id), 1);
  expect(['a', 'b', 'c'].map((id) => known.isActive(nameOf(id), 1))).toEqual([true, false, true]);
});
