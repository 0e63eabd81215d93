/** Faults of the state that outlives a term, and of a shared load (mutations.ts). */
import type { Mutation } from './mutation.ts';

const BY_SEEDS = { profile: 'outages', seeds: 20, features: ['codecs', 'standby'] } as const;
const BY_KEPT = { tests: 'test/worker/ownership/standby/kept-slots' };
const BY_UNDO = { tests: 'test/lock/journal/undo' };
const BY_ARRIVAL = { tests: 'test/worker/ownership/takeover/arrival' };

export const OUTAGE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a kept slot has effects that were never committed',
    file: 'src/worker/ownership/standby/kept-slots.ts',
    find: 'log.undo(slot)',
    replace: 'log',
    ...BY_SEEDS,
  },
  {
    name: 'the effects of the open round are not undone',
    file: 'src/worker/ops/round-trips.ts',
    find: '[...this.unconfirmed, this.open]',
    replace: 'this.unconfirmed',
    ...BY_SEEDS,
  },
  {
    name: 'the effects in flight are not undone',
    file: 'src/worker/ops/round-trips.ts',
    find: '[...this.unconfirmed, this.open]',
    replace: '[this.open]',
    ...BY_SEEDS,
  },
  {
    name: 'a slot is kept although an effect could not be undone',
    file: 'src/worker/ownership/standby/kept-slots.ts',
    find: 'else copy.drop(slot.number);',
    replace: 'else slot.forgetTimes();',
    ...BY_KEPT,
  },
  {
    name: 'a kept slot has the times of its last term',
    file: 'src/lock/slot.ts',
    find: 'this.hasOldTimes = true;',
    replace: '',
    ...BY_SEEDS,
  },
  {
    name: 'a timer of the last term ends a kept lock',
    file: 'src/worker/ops/slots/expiry.ts',
    find: ' || served.owned.slot.hasOldTimes',
    replace: '',
    ...BY_KEPT,
  },
  {
    name: 'an op sees the times of the last term',
    file: 'src/worker/ops/slots/ttl-restarts.ts',
    find: 'if (restart.slot.hasOldTimes) this.begin(restart);',
    replace: '',
    ...BY_KEPT,
  },
  {
    name: 'a slot is handed over with the times of the last term',
    file: 'src/lock/journal/checkpoint.ts',
    find: 'if (handOverAt !== undefined) slot.dropOldTimes();',
    replace: '',
    ...BY_KEPT,
  },
  {
    name: 'an undone release leaves its token ended',
    file: 'src/lock/journal/undo.ts',
    find: '!hasAddedToken || slot.forgetToken(restored)',
    replace: 'true',
    ...BY_UNDO,
  },
  {
    name: 'a restored waiter goes to the end of its queue',
    file: 'src/lock/journal/undo.ts',
    find: 'if (slot.hasExtras) restoreOrder(slot);',
    replace: '',
    ...BY_UNDO,
  },
  {
    name: 'the fast path saves no rows',
    file: 'src/worker/ops/fast-path/fast-path.ts',
    find: 'writeGranted(oldRows, slot, arena, at)',
    replace: 'return',
    ...BY_KEPT,
  },
  {
    name: 'copies survive a halt',
    file: 'src/worker/loop/term-loop.ts',
    find: 'ownership.taker.halted()',
    replace: 'void 0',
    ...BY_KEPT,
  },
  {
    name: "a standby misses the end of its owner's last journal",
    file: 'src/worker/ownership/standby/follower.ts',
    find: 'await this.readFinalEntries(host.store);',
    replace: '',
    ...BY_KEPT,
  },
  {
    name: 'the first worker to return after an outage takes all slots',
    file: 'src/worker/ownership/takeover/arrival.ts',
    find: 'sinceMs < LIMITS.retakeMs',
    replace: 'false',
    ...BY_KEPT,
  },
  {
    name: 'a term takes slots after its lease has expired',
    file: 'src/worker/ownership/slot-taker.ts',
    find: 'term.whileLeased',
    replace: '[]',
    ...BY_KEPT,
  },
  {
    name: 'the first process to start loads all slots',
    file: 'src/worker/ownership/takeover/takeover.ts',
    find: 'me.shares?.(slot)',
    replace: 'false',
    ...BY_ARRIVAL,
  },
  {
    name: 'renewals wait like any other request',
    file: 'src/worker/ownership/slot-taker.ts',
    find: 'host.renewing.has(slot)',
    replace: 'false',
    ...BY_ARRIVAL,
  },
];
