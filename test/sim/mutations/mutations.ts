/**
 * Mutations that the simulation must detect, or another test if random runs would
 * take too long. Each is a realistic mistake, written as a replacement of exact text
 * in a copy of the source tree. If that text no longer exists, the test fails:
 * update the mutation when the code changes.
 */
import { ABORT_MUTATIONS } from './aborts.ts';
import type { Mutation } from './mutation.ts';
import { COMMIT_LOG_MUTATIONS } from './commit-log.ts';
import { COMMIT_MUTATIONS } from './commits.ts';
import { EARLY_RELEASE_MUTATIONS } from './early-releases.ts';
import { ETCD_MUTATIONS } from './etcd.ts';
import { EVICTION_MUTATIONS } from './evictions.ts';
import { FAST_PATH_MUTATIONS } from './fast-path.ts';
import { FIRING_MUTATIONS } from './firings.ts';
import { FEATURE_MUTATIONS } from './features.ts';
import { FRONT_MUTATIONS } from './front.ts';
import { MOVE_MUTATIONS } from './moves.ts';
import { OTHER_CLIENT_MUTATIONS } from './other-clients.ts';
import { OUTAGE_MUTATIONS } from './outages.ts';
import { PIPELINE_MUTATIONS } from './pipeline.ts';
import { REPORT_MUTATIONS } from './reports.ts';
import { RESTORE_MUTATIONS } from './restores.ts';
import { SENT_ONCE_MUTATIONS } from './sent-once.ts';
import { SESSION_MUTATIONS } from './wide-sessions.ts';
import { STANDBY_MUTATIONS } from './standby.ts';
import { TYPESCRIPT_CLIENT_MUTATIONS } from './typescript-client.ts';
import { VIEW_MUTATIONS } from './view.ts';
import { WAIT_MUTATIONS } from './waits.ts';

export type { Mutation };

export const MUTATIONS: readonly Mutation[] = [
  {
    name: 'responses are sent before the commit',
    file: 'src/worker/ops/round-trips.ts',
    find: '    this.running++;\n',
    replace:
      '    this.running++;\n' +
      '    this.host.delivery.succeed(round, { shard: this.shard.index, sentAt, returnedAt: sentAt });\n',
    violates: 'responses leave before their round has ended',
    profile: 'everything',
    seeds: 20,
  },
  {
    name: 'a term whose first write timed out stays in an embedded shard',
    file: 'src/worker/term/abandoned-terms.ts',
    find: ' || (worker === holder.worker && id !== holder.term)',
    replace: '',
    profile: 'slowEmbedded',
    seeds: 20,
  },
  {
    name: 'responses without effects are sent without a round trip',
    file: 'src/worker/term/pipeline.ts',
    find: "(await this.term.confirm(early)) ? 'committed' : 'lost'",
    replace: "(this.term.sentAt = this.clock.now()), 'committed'",
    tests: 'test/sim/stories/deposed-owner',
  },
  {
    name: 'a commit checks only that the term exists, not its revision',
    file: 'test/sim/world/model-connection.ts',
    find: 'const result = this.store.txn(txn, this.client);',
    replace:
      'const result = this.store.txn({ ...sent, compares: [{ key: termKey, modRevision: this.store.modRevision(termKey) || -1 }] }, this.client);',
    profile: 'store',
    seeds: 40,
  },
  {
    name: 'a commit does not even check that the term exists',
    file: 'test/sim/world/model-connection.ts',
    find: 'compares: [{ key: termKey, modRevision: expectedRevision }]',
    replace: 'compares: []',
    profile: 'leases',
    seeds: 40,
  },
  {
    name: 'a commit that timed out is assumed to have failed',
    file: 'src/worker/term/term.ts',
    find: "        } else if (open === 'none') {\n",
    replace: "        } else if (open === 'none') {\n          return 'lost';\n",
    profile: 'store',
    seeds: 20,
  },
  {
    name: 'a commit without a reply is assumed to have failed',
    file: 'src/worker/term/term.ts',
    find: "if (end === 'gone') return open === 'none' ? 'lost' : 'lostUnknown';",
    replace: "if (end === 'gone') return 'lost';",
    profile: 'leases',
    seeds: 40,
  },
  {
    name: 'TTLs count from the second attempt of a commit that was sent twice',
    file: 'src/worker/term/term.ts',
    find: "this.resolveOutcome(open === 'none' ? sentAt : firstSentAt)",
    replace: 'this.resolveOutcome(sentAt)',
    tests: 'test/worker/term/term',
  },
  {
    name: 'a commit of an ended term is assumed to have succeeded',
    file: 'src/worker/term/term.ts',
    find: "if (entry === undefined) return 'gone';",
    replace: '',
    tests: 'test/worker/term/term',
  },
  {
    name: 'a call of an abandoned term puts the next term in doubt',
    file: 'src/worker/term/term.ts',
    find: '    this.throwIfAbandoned();\n    this.observer.doubt(fault);',
    replace: '    this.observer.doubt(fault);',
    tests: 'test/worker/term/term',
  },
  {
    name: 'a term that is lost forgets the requests of its last round trip',
    file: 'src/worker/ops/round-trips.ts',
    find: "      this.host.delivery.fail(round, CODES.shard_unavailable.wire, 'maybe committed', now, now);\n",
    replace: '      void now;\n',
    tests: 'test/worker/term/commits',
  },
  {
    name: 'a slot is taken over without checking its owner',
    file: 'src/worker/ownership/takeover/takeover.ts',
    find: '  return !me.living.has(last) && me.placement.successorOf(last) === me.term;',
    replace: '  return true;',
    also: {
      find: 'for (const term of dead) compares',
      replace: 'for (const term of [] as string[]) compares',
    },
    profile: 'kills',
    seeds: 20,
  },
  {
    name: 'two terms can take a slot at the same time',
    file: 'src/worker/ownership/takeover/takeover.ts',
    find: 'compares.push({ key: slotKey(slot), modRevision });',
    replace: 'compares.push({ key: termKey(me.term), modRevision: 0 }), compares.pop(), void modRevision;',
    tests: 'test/worker/ownership/takeover/takeover',
  },
  {
    name: 'a term that has ended without noticing takes its own slots again',
    file: 'src/worker/ownership/takeover/takeover.ts',
    find: 'if (me.isServing(slot)) continue;',
    replace: 'if (me.isServing(slot) && record.owner === me.term) continue;',
    tests: 'test/worker/ownership/takeover/takeover',
  },
  {
    name: 'the journal is not replayed',
    file: 'src/worker/ownership/takeover/recovery.ts',
    find: 'await replay(effects, loaded, me);',
    replace: 'void [replay, effects];',
    profile: 'kills',
    seeds: 10,
  },
  {
    name: 'the first entry that a slot needs is left out',
    file: 'src/worker/ownership/takeover/journal-reads.ts',
    find: 'seq >= from[effect.slot]',
    replace: 'seq > from[effect.slot]',
    tests: 'test/worker/ownership/takeover/recovery',
  },
  {
    name: 'checkpoints cut the journal one entry too far',
    file: 'src/worker/term/checkpoints/checkpoints.ts',
    find: 'position.seq : position.seq + 1;',
    replace: 'position.seq : position.seq + 2;',
    tests: 'test/worker/term/checkpoints/planned-commits',
  },
  {
    name: 'a checkpoint has the wrong journal position',
    file: 'src/worker/term/checkpoints/checkpoints.ts',
    find: 'const position = { term: this.term, seq };',
    replace: 'const position = { term: this.term, seq: seq + 1 };',
    tests: 'test/worker/term/checkpoints/planned-commits',
  },
  {
    name: 'journals are deleted while slot records name them',
    file: 'src/worker/maintenance/janitor.ts',
    find: 'if (named.terms.has(term)) continue;',
    replace: '',
    tests: 'test/worker/maintenance/janitor',
  },
  {
    name: 'a new owner gives claims half of their time',
    file: 'src/lock/journal/replay.ts',
    find: 'now + ttlMs, now + ttlMs + ttlPadMs(ttlMs)',
    replace: 'now + ttlMs / 2, now + ttlMs / 2 + ttlPadMs(ttlMs)',
    tests: 'test/lock/journal/replay',
  },
  {
    name: 'fencing tokens restart after a takeover',
    file: 'src/worker/ops/slots/slot-registry.ts',
    find: 'this.restarts.add(',
    replace: 'slot.counter = slot.claims.count; this.restarts.add(',
    violates: 'has its counter fall',
    profile: 'kills',
    seeds: 10,
  },
  {
    name: 'a claim is freed a moment before its promise ends',
    file: 'src/worker/ops/delivery.ts',
    find: 'const freeAt = times.returnedAt + ttlMs + ttlPadMs(ttlMs);',
    replace: 'const freeAt = times.sentAt + ttlMs - ttlPadMs(ttlMs);',
    profile: 'calm',
    seeds: 10,
  },
  {
    name: 'the client is promised more time than the owner keeps',
    file: 'src/worker/ops/delivery.ts',
    find: 'times.sentAt + ttlMs, freeAt)',
    replace: 'times.returnedAt + ttlMs + 3 * ttlPadMs(ttlMs), freeAt)',
    profile: 'calm',
    seeds: 10,
  },
  {
    name: 'a token that ended is forgotten at once',
    file: 'src/worker/ops/fast-path/fast-path.ts',
    find: 'arena.ended!.add(',
    replace: 'void (',
    profile: 'kills',
    seeds: 20,
  },
  {
    name: 'ended tokens do not survive a takeover',
    file: 'src/lock/journal/replay.ts',
    find: 'endClaim(slot, row, effect.reason as EndReason, now);',
    replace: 'endClaim(slot, row, effect.reason as EndReason, now - 1e6);',
    tests: 'test/lock/sent-once',
  },
  {
    name: 'a retried acquire gets lock_held',
    file: 'src/worker/ops/fast-path/fast-path.ts',
    find: 'if (hasToken(this.view, record, arena, at)) return this.decline(Reason.retry);',
    replace: '',
    profile: 'kills',
    seeds: 20,
  },
  {
    name: 'release does not check the token',
    file: 'src/worker/ops/fast-path/fast-path.ts',
    find: 'usage } = this;\n    if (!isHolder(view, record, arena, at))',
    replace: 'usage } = this;\n    if (at === 0)',
    profile: 'calm',
    seeds: 20,
  },
  {
    name: 'a release succeeds but is not journaled',
    file: 'src/worker/ops/fast-path/fast-path.ts',
    find: 'writeReleased(round.effects, slot, this.nextNumber(slot), arena, at);',
    replace: 'this.nextNumber(slot);',
    profile: 'calm',
    seeds: 5,
  },
  {
    name: 'TTLs restart when a slot is handed over',
    file: 'src/worker/ownership/takeover/recovery.ts',
    find: 'const timed = direct && ',
    replace: 'const timed = !direct && ',
    profile: 'moves',
    seeds: 20,
  },
  {
    name: 'remaining times are used by a term that the slot was not handed to',
    file: 'src/worker/ownership/takeover/recovery.ts',
    find: 'const timed = direct && record.segments.every((segment) => segment.term === me.term);',
    replace: 'const timed = direct || record.segments.length > 0;',
    tests: 'test/worker/ownership/handover/handover-faults',
  },
  {
    name: 'a slot is still served after it was frozen',
    file: 'src/worker/ops/slots/slot-registry.ts',
    find: '    this.announceLoss(shard, shard.currentTerm!.id, ownedSlots);\n',
    replace: '    void ownedSlots;\n',
    violates: 'is decided, but not owned',
    profile: 'moves',
    seeds: 10,
  },
  {
    name: 'a slot stays dirty after it was handed over',
    file: 'src/worker/term/checkpoints/checkpoints.ts',
    find: '    this.dirty.delete(owned);\n    owned.slot.setClean(true);\n',
    replace: '    if (leaving === undefined) this.dirty.delete(owned);\n    owned.slot.setClean(true);\n',
    violates: 'is checkpointed, but not owned',
    profile: 'moves',
    seeds: 10,
  },
  {
    name: 'a slot that was passed on during a takeover is also served',
    file: 'src/worker/ownership/takeover/takeover.ts',
    find: '    .filter(({ record }) => record.owner === me.term)\n',
    replace: '',
    violates: 'is served, but its owner is',
    profile: 'kills',
    seeds: 10,
  },
  {
    name: 'a slot is handed over without the effects in its journal',
    file: 'src/worker/term/checkpoints/checkpoints.ts',
    find: 'const isCurrent = counter === owned.checkpointCounter && (leaving',
    replace: 'const isCurrent = leaving !== undefined || (leaving',
    profile: 'moves',
    seeds: 10,
  },
  {
    name: 'a slot is taken by a term other than the one it was handed to',
    file: 'src/worker/ownership/takeover/takeover.ts',
    find: '  if (me.onlyHandedOver) return false;',
    replace:
      '  if (me.onlyHandedOver) return false;\n  if (record.owner === null && last !== null) return true;',
    also: {
      find: 'if (last !== null && last !== me.term) dead.add(last);',
      replace: 'if (record.owner !== null) dead.add(record.owner);',
    },
    profile: 'moves',
    seeds: 20,
  },
  {
    name: 'a worker accepts ops that were routed before the front knew that it serves the slot',
    file: 'src/worker/ops/slots/served-slots.ts',
    find: '> seen ? NOT_SERVED',
    replace: '< 0 ? NOT_SERVED',
    tests: 'test/worker/ops/slots/announcements',
  },
  {
    name: 'slots do not move to their planned owners',
    file: 'src/worker/ownership/slot-planner.ts',
    find: 'const mayMove = isLeaving ||',
    replace: 'const mayMove = isLeaving &&',
    profile: 'moves',
    seeds: 10,
  },
  {
    name: 'new ops overtake those that a worker returns',
    file: 'src/cluster/routing/local-ownership.ts',
    find: 'return this.returningWorker[slot] === NOBODY && !this.successors.has(slot);',
    replace: 'return !this.successors.has(slot);',
    tests: 'test/cluster/routing/order',
  },
  {
    name: 'returned ops are queued behind waiting ones',
    file: 'src/cluster/routing/unrouted-ops.ts',
    find: 'return this.addTo(op, true);',
    replace: 'return this.addTo(op, false);',
    tests: 'test/cluster/routing/order',
  },
  {
    name: 'forwards are sent again in the order in which they came back',
    file: 'src/cluster/routing/client-router.ts',
    find: 'if (isLast) this.returnOrder.restore(slot, this.waiting);',
    replace: '',
    tests: 'test/cluster/routing/forwarding',
  },
  {
    name: 'ops of a slot go to its new owner while forwards to the old one are in flight',
    file: 'src/cluster/routing/forwarding/open-forwards.ts',
    find: 'return this.returning[slot] === 0 && this.term[slot] === term;',
    replace: 'return true;',
    tests: 'test/cluster/routing/order',
  },
  {
    name: 'a forward goes to a later term of its process than the one that it was sent to',
    file: 'src/cluster/routing/forwarding/forward-admission.ts',
    find: 'if (serving !== undefined) return serving === term;',
    replace: 'if (serving !== undefined) return true;',
    tests: 'test/cluster/routing/forwarding',
  },
  {
    name: 'a forward is forwarded again',
    file: 'src/cluster/routing/routing.ts',
    find: 'if (this.locator.agreesWith(op)) return this.admission.submit(op, term, this.readyWorker[op.slot]);',
    replace:
      'if (!this.admission.submit(op, term, this.readyWorker[op.slot])) this.route(op);\n    return true;',
    profile: 'moves',
    seeds: 20,
  },
  {
    name: 'a peer accepts newer ops of a slot after rejecting an older one',
    file: 'src/api/transports/sockets/peer-socket.ts',
    find: 'return last !== undefined && ((last - seen) | 0) > 0;',
    replace: 'return last === undefined && seen < 0;',
    tests: 'test/cluster/peers/peer-socket',
  },
  {
    name: 'a forward is accepted however old it is',
    file: 'src/api/transports/sockets/peer-socket.ts',
    find: 'const isTooOld = ageMs > Math.min(LIMITS.peerSilenceMs, requestTimeoutMs / 2);',
    replace: 'const isTooOld = false;',
    tests: 'test/cluster/peers/peer-socket',
  },
  {
    name: 'the time that a forward has waited is ignored',
    file: 'src/api/transports/sockets/peer-socket.ts',
    find: 'op.receivedAt = now - waitedMs;',
    replace: 'op.receivedAt = now;',
    profile: 'kills',
    seeds: 20,
  },
  {
    name: 'forwards are sent again after they may have arrived',
    file: 'src/cluster/peers/link.ts',
    find: 'this.wire!.send(this.frame.seal(this.seenRejections, this.frameBegunAt + this.clockOffset, wanted));',
    replace:
      'this.last = this.frame.seal(this.seenRejections, this.frameBegunAt + this.clockOffset, wanted).slice();\n' +
      '    this.wire!.send(this.last);',
    also: {
      find: "'connected to a peer');",
      replace: "'connected to a peer');\n    if (this.last !== undefined) this.wire!.send(this.last);",
    },
    profile: 'peers',
    seeds: 40,
  },
  {
    name: 'a response is sent after the outcome was reported as unknown',
    file: 'src/cluster/peers/link.ts',
    find: '    for (const i of indexes) this.finish(i);\n',
    replace: '',
    tests: 'test/cluster/peers/link',
  },
  {
    name: 'a response promises a full TTL for a claim that ended while the response was in flight',
    file: 'src/worker/ops/delivery.ts',
    find: 'before === 0 ? doubles[i * TICKET_DOUBLES + RECEIVED_AT] + ttlMs',
    replace: 'before === 0 ? times.sentAt + ttlMs',
    tests: 'test/worker/ops/slots/expiry',
  },
  {
    name: 'a row is found by an id from before its block changed tables',
    file: 'src/lock/table/rows.ts',
    find: ' && arena.tableOf(row) === table;',
    replace: ';',
    tests: 'test/lock/table/arena',
  },
  {
    name: 'a timer checks the slot that set it instead of the one that now owns the block',
    file: 'src/worker/ops/slots/expiry.ts',
    find: 'const served = arenaSlots.slots[arenaSlots.arena.tableOf(row)];',
    replace: 'const served = arenaSlots.slots.find((other) => other !== undefined);',
    profile: 'calm',
    seeds: 20,
  },
  {
    name: 'a late response is matched to the wrong forward',
    file: 'src/cluster/peers/in-flight.ts',
    find: 'i < this.untouched && this.generation[i] === id >>> INDEX_BITS && ',
    replace: 'i < this.untouched && ',
    tests: 'test/cluster/peers/in-flight',
  },
  {
    name: 'an unreachable process keeps its slots',
    file: 'src/api/health/monitor.ts',
    find: 'workers?.setReachable(false, place);',
    replace: '',
    profile: 'isolation',
    seeds: 10,
  },
  ...TYPESCRIPT_CLIENT_MUTATIONS,
  ...OTHER_CLIENT_MUTATIONS,
  ...FRONT_MUTATIONS,
  ...ETCD_MUTATIONS,
  ...FAST_PATH_MUTATIONS,
  ...WAIT_MUTATIONS,
  ...SESSION_MUTATIONS,
  ...PIPELINE_MUTATIONS,
  ...MOVE_MUTATIONS,
  ...EVICTION_MUTATIONS,
  ...COMMIT_MUTATIONS,
  ...COMMIT_LOG_MUTATIONS,
  ...REPORT_MUTATIONS,
  ...RESTORE_MUTATIONS,
  ...STANDBY_MUTATIONS,
  ...OUTAGE_MUTATIONS,
  ...VIEW_MUTATIONS,
  ...SENT_ONCE_MUTATIONS,
  ...ABORT_MUTATIONS,
  ...FEATURE_MUTATIONS,
  ...FIRING_MUTATIONS,
  ...EARLY_RELEASE_MUTATIONS,
];
