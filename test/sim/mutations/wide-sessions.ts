/** Mistakes with wide sessions. */
import type { Mutation } from './mutation.ts';

const WORKER = 'src/worker/ops/slots/wide-sessions.ts';
const COVER = 'src/api/multi-step/sessions/cover.ts';
const UNIT_TESTS = 'test/api/multi-step/wide-sessions';
const WORKER_TESTS = 'test/worker/ops/wide-sessions';
const WIDE = { features: ['codecs', 'wideSessions'] } as const;

export const SESSION_MUTATIONS: readonly Mutation[] = [
  {
    name: "a keep-alive trusts its map of owners instead of a term's response",
    file: COVER,
    find: '      slots.subtract(coverage.slots);',
    replace: '      slots.subtract(group!);',
    tests: UNIT_TESTS,
  },
  {
    name: 'a term claims to have renewed the slots of every term',
    file: WORKER,
    find: '    return (this.byShard[shard] = { announcement, numbers: [...set], set });',
    replace:
      '    return (this.byShard[shard] = { announcement, numbers: [...set], set: new SlotSet(new Uint8Array(64).fill(255)) });',
    tests: WORKER_TESTS,
  },
  {
    name: 'a renewal does not search the slots that have arrived',
    file: WORKER,
    find: 'if (deadline.linkedUpTo === announcement) return set;',
    replace: 'if (deadline.linkedUpTo !== 0) return set;',
    profile: 'waits',
    seeds: 20,
    ...WIDE,
  },
  {
    name: 'a stub that leaves with its slot keeps only its own time',
    file: 'src/lock/journal/checkpoint.ts',
    find: '  const freeAt = claims.freeAt(row);',
    replace: '  const freeAt = claims.arena.f64[row - claims.arena.base + 2];',
    profile: 'homes',
    seeds: 10,
    ...WIDE,
  },
  {
    name: "a new stub is not linked to its session's deadline",
    file: 'src/lock/session-binding.ts',
    find: 'if (deadline !== undefined) linkStub(',
    replace: 'if (deadline !== undefined && ttlMs < 0) linkStub(',
    tests: UNIT_TESTS,
  },
  {
    name: 'stubs get no timers when their deadline passes',
    file: WORKER,
    find: '      if (freeAt !== Infinity) this.expiry.schedule(arena, stub, freeAt);',
    replace: '',
    profile: 'homes',
    seeds: 10,
    ...WIDE,
  },
  {
    name: 'the stubs of slots that were kept through an outage are searched with their old times',
    file: WORKER,
    find: '    this.registry.restarts.dropOldTimes();',
    replace: '',
    tests: WORKER_TESTS,
  },
  {
    name: 'a renewal removes a stub that has locks again',
    file: WORKER,
    find: '      if (boundCount(slot.arena, stub) > 0) continue;',
    replace: '',
    profile: 'homes',
    seeds: 10,
    ...WIDE,
  },
  {
    name: 'a keep-alive ignores that a term has lost locks',
    file: COVER,
    find: 'return LOST;',
    replace: 'return (slots.subtract(group!), NO_STUBS);',
    tests: UNIT_TESTS,
  },
  {
    name: 'a wide session is extended although its stubs were not',
    file: 'src/lock/sessions.ts',
    find: '  if (isWide && !op.has(KindFlag.afterStubs)) return;',
    replace: '',
    tests: UNIT_TESTS,
  },
  {
    name: 'a session is widened although it has lost locks',
    file: 'src/api/multi-step/sessions/widening.ts',
    find: "result === 'renewed'",
    replace: 'true',
    tests: UNIT_TESTS,
  },
  {
    name: 'a worker remembers an expiry that was never committed',
    file: 'src/worker/ops/responses/notification-writer.ts',
    find: 'this.round.lostSessions.set(',
    replace: 'slot.arena.deadlines?.losses.record(',
    tests: WORKER_TESTS,
  },
  {
    name: 'a worker forgets that claims of a session have expired',
    file: WORKER,
    find: '    if (deadlines.losses.hasSince(key, intactAtOf(op))) return undefined;',
    replace: '',
    tests: WORKER_TESTS,
  },
  {
    name: "a renewal overlooks a loss under the slot's previous owner",
    file: WORKER,
    find: 'now - this.registry.servedAt <= 2 * this.requestTimeoutMs',
    replace: 'false',
    tests: WORKER_TESTS,
  },
  {
    name: 'a stub in a slot that has arrived gets the time of an earlier keep-alive',
    file: 'src/lock/session-state/session-deadlines.ts',
    find: 'slot.announcement <= this.linkedUpTo && ',
    replace: '',
    tests: WORKER_TESTS,
  },
  {
    name: "a term stays open after an older version's keep-alive",
    file: 'src/worker/ops/op-intake.ts',
    find: '      this.host.slots.sessions.close(op, shard.index);',
    replace: '',
    tests: WORKER_TESTS,
  },
];
