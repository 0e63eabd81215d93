/** Ways to make the fast path and the general path disagree (mutations.ts). */
import type { Mutation } from './mutation.ts';

const file = 'src/worker/ops/fast-path/fast-path.ts';
const tests = 'test/worker/ops/fast-path';

export const FAST_PATH_MUTATIONS: readonly Mutation[] = [
  {
    name: 'the fast path treats an expired claim as held',
    file: 'src/worker/ops/fast-path/eligibility.ts',
    find: 'arena.freeAt(times) <= now',
    replace: 'false',
    tests,
  },
  {
    name: 'the fast path changes a watched lock without notifying the watcher',
    file,
    find: 'if (slot.isWatchedKey(batch.bytes, record + KEY, keyLength)) return Reason.watched;',
    replace: '',
    tests,
  },
  {
    name: 'the fast path accepts a token with the wrong principal',
    file: 'src/worker/ops/fast-path/record-rows.ts',
    find: 'return length === 0 || hasPrincipal(view, record, arena, at, length);',
    replace: 'return true;',
    tests,
  },
  {
    name: 'the fast path grants a lock beyond a quota',
    file,
    find: 'if (usage.isAtLockLimit) return this.decline(Reason.quota);',
    replace: '',
    tests,
  },
  {
    name: 'the fast path rejects a wait for a held lock',
    file,
    find: 'optionalFieldsAt(this.view, record) !== 0 || ',
    replace: '',
    tests,
  },
  {
    name: 'the fast path binds a claim to an expired stub',
    file: 'src/worker/ops/fast-path/record-rows.ts',
    find: 'arena.freeAt(at) > now && ',
    replace: '',
    tests,
  },
  {
    name: 'the fast path binds a claim to the stub of another principal',
    file: 'src/worker/ops/fast-path/record-rows.ts',
    find: ' && isOwnRow(view, record, arena, at) ? stub',
    replace: ' ? stub',
    tests,
  },
  {
    name: 'the fast path exceeds the locks of a session',
    file: 'src/worker/ops/fast-path/record-rows.ts',
    find: 'boundCount(arena, stub) >= LIMITS.sessionLocksMax',
    replace: 'false',
    tests,
  },
  {
    name: 'the fast path renews a claim in a session',
    file,
    find: 'if (stubAt(arena, at) !== 0) return this.decline(Reason.session);',
    replace: '',
    tests,
  },
  {
    name: 'a slot is not queued for another checkpoint after its first',
    file: 'src/worker/term/checkpoints/checkpoints.ts',
    find: 'owned.slot.setClean(true);',
    replace: '',
    tests,
  },
  {
    name: 'the general path forgets an ended token at once',
    file: 'src/lock/transitions.ts',
    find: 'if (!isPending && mustRemember) slot.rememberToken(row, now);',
    replace: '',
    tests: 'test/lock/machine',
  },
];
