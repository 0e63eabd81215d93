/** The ranking of locks whose slots have moved, so that their earlier owner has counts but no state. */
import { expect, test } from 'vitest';
import { Authenticator } from '../../../../src/api/identity/auth.ts';
import { ListScope } from '../../../../src/api/multi-step/listing/list-scope.ts';
import { busiestOf } from '../../../../src/api/transports/http/handlers/busiest.ts';
import type { TopLock } from '../../../../src/protocol/binary/top.ts';

const [anyone] = new Authenticator(undefined).lockingPrincipals();
const scope = ListScope.of(anyone, Buffer.alloc(0))!;

function ranked(...workers: TopLock[][]) {
  const responses = workers.map((locks) => ({ minute: 0, tookSlotIn: 0, slots: [], locks }));
  return busiestOf({ by: 'contention', limit: 10, isHistory: false }, scope, responses, 0).locks;
}

test('the counts of both owners are added, and a lock whose state nobody reports is not shown as free', () => {
  const state = { heldMs: 7, queueLength: 2, holders: [] };
  const earlier = ['busy', 'quiet'].map((key) => ({ key, waited: 3, taken: 1 }));
  expect(ranked(earlier, [{ key: 'busy', waited: 2, taken: 0, state }])).toMatchObject([
    { name: 'busy', waited: 5, taken: 1, ...state },
  ]);
});
