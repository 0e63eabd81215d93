/**
 * Compares every slot that a worker takes over, whether from a copy in memory or not, with a plain load from
 * the store: the checkpoint that its record names, and then the whole journal.
 */
import { Buffer } from 'node:buffer';
import { loadCheckpoint } from '../../../src/lock/journal/checkpoint.ts';
import { decodeGroup, GROUPS } from '../../../src/lock/journal/group-checkpoint.ts';
import { replayEntry } from '../../../src/lock/journal/replay.ts';
import { Slot } from '../../../src/lock/slot.ts';
import { RowFlag, RowKind } from '../../../src/lock/table/row-kinds.ts';
import { boundRowsOf } from '../../../src/lock/transitions.ts';
import {
  checkpointPrefix,
  groupCheckpointKey,
  journalKey,
  journalPrefix,
  seqOfJournalKey,
  slotKey,
  type SlotRecord,
  decodeSlotRecord,
  termKey,
} from '../../../src/storage/slots/records.ts';
import { type KeyValue, prefixEnd } from '../../../src/storage/store.ts';
import type { WorkerLoop } from '../../../src/worker/loop/loop.ts';
import type { OwnedSlot } from '../../../src/worker/term/owned-slot.ts';
import type { ModelConnection } from '../world/model-connection.ts';
import type { ModelStore } from '../world/model-store.ts';

/** The reference ends tokens at these times. Only the recent ones have to be in the served slot. */
const LONG_AGO = 1e6;
const RECENTLY = 1e9;
const TIME_FIELD = /: (awaitsCommit|freeAt|promisedUntil)$/;

/** @param trueNow undefined if the process's clock may jump, so that ended tokens can age too fast */
export function checkTakeovers(
  { host }: WorkerLoop,
  trueNow: (() => number) | undefined,
  complain: (text: string) => void,
): void {
  const served = new WeakSet<Slot>();
  const serve = host.slots.serve.bind(host.slots);
  host.slots.serve = (shard, ownedSlots) => {
    const { store } = shard.store as ModelConnection;
    const term = shard.currentTerm!.id;
    const recentFrom = (trueNow?.() ?? Infinity) - 1.99 * host.requestTimeoutMs;
    const recentRevision = store.log.findLast(({ at }) => at < recentFrom)?.revision ?? 0;
    for (const owned of ownedSlots) {
      const isKept = served.has(owned.slot);
      served.add(owned.slot);
      const stored = store.get(slotKey(owned.slot.number));
      const record = stored && decodeSlotRecord(stored.value);
      // A term that has ended meanwhile can never respond, and the store has moved on.
      if (!owned.inherited || record?.owner !== term || store.get(termKey(term)) === undefined) continue;
      const loaded = load(store, owned.slot.number, record, recentRevision);
      const { slot, checkpointCounter } = owned;
      const compare = (): void => {
        for (const difference of differences({ slot, checkpointCounter }, loaded, isKept))
          complain(`slot ${slot.number} was taken over by ${term} with ${difference}`);
      };
      compare();
      if (slot.hasOldTimes) onceTimesAreDropped(slot, compare);
    }
    serve(shard, ownedSlots);
  };
}

/** Only then can the times be compared. Nothing may have changed the slot before. */
function onceTimesAreDropped(slot: Slot, then: () => void): void {
  slot.dropOldTimes = () => {
    Reflect.deleteProperty(slot, 'dropOldTimes');
    slot.dropOldTimes();
    then();
  };
}

type Loaded = Pick<OwnedSlot, 'slot' | 'checkpointCounter'>;

function load(store: ModelStore, number: number, record: SlotRecord, recentRevision: number): Loaded {
  const slot = new Slot(number, 1_000);
  if (record.checkpoint !== null) {
    const prefix = checkpointPrefix(number, record.checkpoint);
    const chunks = entriesOf(store, prefix, prefix).map(({ value }) => value);
    loadCheckpoint(slot, chunks, LONG_AGO);
  }
  const checkpointCounter = slot.counter;
  const inherited = record.segments.filter(({ term }) => term !== record.owner);
  for (const { term, from } of inherited) {
    // A checkpoint may leave out tokens that a replay remembers, because only the owner knows of `sentOnce`.
    const group = store.get(groupCheckpointKey(term, number % GROUPS));
    const replayedFrom =
      term === inherited.at(-1)!.term ? (group ? decodeGroup(group.value).seq : 0) : Infinity;
    for (const { key, value, modRevision } of entriesOf(store, journalKey(term, from), journalPrefix(term))) {
      const now = modRevision > recentRevision && seqOfJournalKey(key) > replayedFrom ? RECENTLY : LONG_AGO;
      replayEntry(value, 0, value.length, (of) => (of === number ? slot : undefined), now);
    }
  }
  slot.forgetEnded(RECENTLY);
  return { slot, checkpointCounter };
}

function entriesOf(store: ModelStore, from: string, prefix: string): readonly KeyValue[] {
  return store.changedAfter(from, prefixEnd(prefix), 0, Infinity).entries;
}

function* differences(actual: Loaded, expected: Loaded, isKept: boolean): Generator<string> {
  const [has, wants] = [fieldsOf(actual.slot), fieldsOf(expected.slot)];
  for (const field of new Set([...has.keys(), ...wants.keys()]))
    if (has.get(field) !== wants.get(field) && !(actual.slot.hasOldTimes && TIME_FIELD.test(field)))
      yield `${field} ${has.get(field)} instead of ${wants.get(field)}`;
  if (![-1, expected.checkpointCounter].includes(actual.checkpointCounter))
    yield `checkpointCounter ${actual.checkpointCounter} instead of ${expected.checkpointCounter}`;
  // Like its checkpoint, a kept slot lacks the tokens of releases with `sentOnce`.
  if (isKept) return;
  const ended = endedTokensOf(actual.slot);
  for (const token of endedTokensOf(expected.slot)) if (!ended.has(token)) yield `no ended token ${token}`;
}

function fieldsOf(slot: Slot): Map<string, string> {
  const fields = new Map<string, string>();
  for (const name of ['counter', 'count', 'held', 'waiting', 'textBytes'] as const)
    fields.set(name, String(slot[name]));
  for (const row of slot.rows())
    for (const [name, value] of Object.entries(rowFieldsOf(slot, row)))
      fields.set(`row ${slot.fencingToken(row)}: ${name}`, String(value));
  return fields;
}

function rowFieldsOf(slot: Slot, row: number): Record<string, unknown> {
  const hex = (at: number, length: number) =>
    Buffer.from(slot.bytes.subarray(at, at + length)).toString('hex');
  const numbers = (rows: Iterable<number> = []) => Array.from(rows, (one) => one && slot.fencingToken(one));
  const kind = slot.kind(row);
  const lock = slot.contendedLockOf(row);
  return {
    // Any row of a lock can be the one that its key finds, and a kept row still knows of its client.
    flags: slot.flags(row) & ~(RowFlag.byNumber | RowFlag.listener | RowFlag.resent | RowFlag.extras),
    awaitsCommit: slot.awaitsCommit(row),
    isAttached: slot.hasExtras && slot.extras.attached.has(row),
    hash: slot.hash(row),
    key: hex(slot.keyAt(row), slot.keyLength(row)),
    token: hex(slot.tokenAt(row), slot.tokenLength(row)),
    owner: hex(slot.ownerAt(row), slot.ownerLength(row)),
    principal: hex(slot.principalAt(row), slot.principalLength(row)),
    metadata: hex(slot.metadataAt(row), slot.metadataLength(row)),
    ttlMs: slot.ttlMs(row),
    freeAt: slot.freeAt(row),
    promisedUntil: slot.promisedUntil(row),
    limit: slot.limit(row),
    permits: slot.permits(row),
    lockDelayMs: slot.lockDelayMs(row),
    stubs: numbers([slot.stub(row), slot.batch(row)]),
    holders: numbers(lock?.holders.values()),
    waiters: numbers(lock?.waiters),
    delay: numbers([lock?.delay ?? 0]),
    heldPermits: lock?.heldPermits,
    bound: (kind === RowKind.stub || kind === RowKind.batch) && numbers(boundRowsOf(slot, row)),
    sessionSlots:
      kind === RowKind.session && [...slot.extras.sessionSlots.get(row)!].sort(([a], [b]) => a - b),
  };
}

function endedTokensOf(slot: Slot): Set<string> {
  const tokens = new Set<string>();
  slot.ended.each(slot.tableIndex, (low, high) => tokens.add(`${low}/${high}`));
  if (slot.hasExtras) slot.extras.endedKeyed.each(0, (low, high) => tokens.add(`${low}/${high} (keyed)`));
  return tokens;
}
