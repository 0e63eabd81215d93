/**
 * The keys that Holdfast stores in a shard, and the records that are JSON text
 * (docs/internals/journal.md, "Keys and records"). Journal entries and checkpoints are binary and
 * defined elsewhere.
 *
 * Slot records are created once, when the cluster is bootstrapped. A missing record means "not in this
 * shard", never "free".
 */
import { Buffer } from 'node:buffer';
import { LIMITS } from '../../platform/limits.ts';
import type { Formats } from './formats.ts';

const PREFIX = 'holdfast/';

export const JOURNAL_PREFIX = `${PREFIX}journal/`;
export const CHECKPOINT_PREFIX = `${PREFIX}checkpoint/`;
export const GROUP_CHECKPOINT_PREFIX = `${PREFIX}group-checkpoint/`;
export const SLOT_PREFIX = `${PREFIX}slot/`;
/** Records of slots that have moved from this shard to another one. */
export const MOVED_PREFIX = `${PREFIX}slot-moved/`;
/** The shards as they were applied last (shards-plan.ts). Each shard has a copy. */
export const PLAN_KEY = `${PREFIX}slot-plan`;
/**
 * While this key exists, each worker writes what its slots hold under the prefix that the key names
 * (load-survey.ts).
 */
export const SURVEY_KEY = `${PREFIX}slot-survey`;
export const SURVEYS_PREFIX = `${PREFIX}survey/`;
/**
 * While this key exists, each worker gives up the shard that the key names, and confirms that
 * (lost-shard.ts).
 */
export const LOST_KEY = `${PREFIX}slot-lost`;
export const GIVEN_UP_PREFIX = `${PREFIX}given-up/`;
/** Votes to evict a process (worker/term/eviction/eviction.ts). */
const VOTE_PREFIX = `${PREFIX}slot-vote/`;
/** The last eviction of each process. Writing it wakes all workers, so that they take the slots. */
export const EVICTED_PREFIX = `${PREFIX}slot-evicted/`;
/** See `begunKey`. Through these keys, the watch of the slot records shows when terms begin and expire. */
export const BEGUN_PREFIX = `${PREFIX}slot-begun/`;
/** All keys that workers follow begin with this, so one read and one watch cover them. */
export const FOLLOWED_PREFIX = `${PREFIX}slot`;
export const TERM_PREFIX = `${PREFIX}term/`;
/** The entries of the audit trail, in the same commits as those of the journal. */
export const TRAIL_PREFIX = `${PREFIX}trail/`;
/** The position of each reader of the audit trail. */
export const TRAIL_READER_PREFIX = `${PREFIX}trail-reader/`;
/** The quota usage of principals and namespaces at each process. */
export const USAGE_PREFIX = `${PREFIX}usage/`;
/** The sum of those records, if there are many. */
export const USAGE_SUM_KEY = `${PREFIX}usage-sum`;
/** Who publishes this shard's audit trail to Kafka, and how far it has come. */
export const PUBLISHING_KEY = `${PREFIX}publishing`;
export const PUBLISHING_HEADS_PREFIX = `${PREFIX}publishing-heads/`;
/** Exists in one shard only: what has been published from all shards. */
export const SUMMARY_KEY = `${PREFIX}publisher`;
export const SUMMARY_HEADS_PREFIX = `${PREFIX}publisher-heads/`;
/** The last finished compaction of an etcd shard (storage/etcd/compactions.ts). */
export const COMPACTION_KEY = `${PREFIX}compaction`;
export const CLUSTER_KEY = `${PREFIX}cluster`;
/** Exists only during the check whether two shards are the same etcd. */
const PROBE_PREFIX = `${PREFIX}probe/`;
/** While this key exists, no term can start in the shard. */
export const HALTED_KEY = `${PREFIX}halted`;
/** How often a shard of this cluster was accepted after it had gone back in time. */
export const RESTORES_KEY = `${PREFIX}restores`;

const SEQ_DIGITS = 12;
const SLOT_DIGITS = 5;

export function termKey(term: string): string {
  return TERM_PREFIX + term;
}

/** Exists from the beginning of a term until its lease ends, even if the term is evicted earlier. */
export function begunKey(term: string): string {
  return BEGUN_PREFIX + term;
}

/** An empty key that a term writes to test the shard. Nobody watches it. */
export function healthKey(term: string): string {
  return `${PREFIX}health/${term}`;
}

export function usagePrefix(process: string): string {
  return `${USAGE_PREFIX}${process}-`;
}

export function usageKey(process: string, worker: number): string {
  return usagePrefix(process) + worker;
}

export function votePrefix(suspect: string): string {
  return `${VOTE_PREFIX}${suspect}/`;
}

export function voteKey(suspect: string, voter: string): string {
  return votePrefix(suspect) + voter;
}

export function evictedKey(process: string): string {
  return EVICTED_PREFIX + process;
}

export function probeKey(nonce: string): string {
  return PROBE_PREFIX + nonce;
}

export function slotKey(slot: number): string {
  return SLOT_PREFIX + String(slot).padStart(SLOT_DIGITS, '0');
}

export function movedKey(slot: number): string {
  return MOVED_PREFIX + String(slot).padStart(SLOT_DIGITS, '0');
}

export function journalPrefix(term: string): string {
  return `${JOURNAL_PREFIX}${term}/`;
}

export function journalKey(term: string, seq: number): string {
  return journalPrefix(term) + String(seq).padStart(SEQ_DIGITS, '0');
}

export function groupCheckpointPrefix(term: string): string {
  return `${GROUP_CHECKPOINT_PREFIX}${term}/`;
}

export function groupCheckpointKey(term: string, group: number): string {
  return groupCheckpointPrefix(term) + String(group).padStart(2, '0');
}

export function trailKey(term: string, seq: number): string {
  return `${TRAIL_PREFIX}${term}/${String(seq).padStart(SEQ_DIGITS, '0')}`;
}

export function trailReaderKey(reader: string): string {
  return TRAIL_READER_PREFIX + reader;
}

/** Returns the seq at the end of a journal key. */
export function seqOfJournalKey(key: string): number {
  return Number(key.slice(key.lastIndexOf('/') + 1));
}

export function checkpointPrefix(slot: number, position: Position): string {
  const cut = `${position.term}-${String(position.seq).padStart(SEQ_DIGITS, '0')}`;
  return `${checkpointsOfSlot(slot)}${cut}/`;
}

export function checkpointsOfSlot(slot: number): string {
  return `${CHECKPOINT_PREFIX}${String(slot).padStart(SLOT_DIGITS, '0')}/`;
}

export function checkpointKey(slot: number, position: Position, chunk: number): string {
  return checkpointPrefix(slot, position) + String(chunk).padStart(4, '0');
}

export function slotOfCheckpointKey(key: string): number {
  return Number(key.slice(CHECKPOINT_PREFIX.length, CHECKPOINT_PREFIX.length + SLOT_DIGITS));
}

/** A position in a journal: all effects of `term` in the entries up to and including `seq`. */
export interface Position {
  readonly term: string;
  readonly seq: number;
}

/** A part of one term's journal that may contain effects of a slot. */
export interface Segment {
  readonly term: string;
  readonly from: number;
  /** Null if the segment extends to the last entry of the term. */
  readonly to: number | null;
}

export interface CheckpointRef extends Position {
  readonly chunks: number;
  /** The size of all chunks together. */
  readonly bytes: number;
}

export interface SlotRecord {
  /** Increases whenever the slot moves to another shard. */
  readonly epoch: number;
  /** The term that may write for the slot, or null if it has no owner. */
  readonly owner: string | null;
  /**
   * Set when the slot has no owner: the term that it was handed to. While that term
   * lives, no other may take the slot.
   */
  readonly next: string | null;
  readonly checkpoint: CheckpointRef | null;
  /** The journal since the checkpoint, oldest first. */
  readonly segments: readonly Segment[];
}

/**
 * Written in the transaction that deletes the slot's record: from then on the slot is in
 * another shard. While it is pending, that shard may not have a record of the slot yet.
 */
export interface MovedRecord {
  /** The slot's epoch in its new shard. */
  readonly epoch: number;
  /** Name of the new shard. */
  readonly shard: string;
  /** The term in the new shard that owns the slot there. */
  readonly term: string;
  /** The slot's state, kept in this shard while the move is pending. Null if the slot has no state. */
  readonly checkpoint: CheckpointRef | null;
  readonly pending: boolean;
}

export const NEW_SLOT: SlotRecord = { epoch: 1, owner: null, next: null, checkpoint: null, segments: [] };

/**
 * - serving: the term takes slots
 * - leaving: its process is stopping; it hands its slots over and gets no new ones
 * - isolated: other processes can't reach its process; it also hands its slots over and
 *   gets no new ones, until they can
 */
export const TERM_STATES = ['serving', 'leaving', 'isolated'] as const;
export type TermState = (typeof TERM_STATES)[number];

export interface TermRecord {
  readonly process: string;
  readonly address: string;
  readonly version: string;
  /** The Git commit of the build. Missing if it is unknown, and before 0.4.0. */
  readonly commit?: string;
  /** The number of the worker in its process. The name is part of the stored format. */
  readonly lane: number;
  /** The store's revision just before the term began. It orders terms by age. */
  readonly born: number;
  /** The formats that its process reads. Missing in records of version 0.1.0. */
  readonly formats?: Formats;
  /** Present if the process speaks TLS at its address. */
  readonly tls?: true;
  /** Where the process runs, if the cluster has places. */
  readonly region?: string;
  /** How long a call to the store took when the term began. Missing if it is negligible, and in older versions. */
  readonly roundTripMs?: number;
  /** The process's failure timeout, unless it is the default. */
  readonly failureTimeoutMs?: number;
  /** The process keeps the upgrade from becoming final. */
  readonly allowsRollback?: true;
  /** These two fields have a fixed width and come last, because the commit path overwrites them in place. */
  readonly state: TermState;
  readonly seq: number;
}

export interface ClusterRecord {
  /** A release starts only on formats that it knows. 2 added moves of slots, 3 places. From 4 on, see upgrade.ts. */
  readonly format: number;
  /** 0.12.0 wrote this instead of a `finalFormat` of 4. */
  readonly final?: true | undefined;
  /** The highest format whose upgrade is final. */
  readonly finalFormat?: number | undefined;
  readonly id: string;
  readonly slots: number;
  readonly hash: 'halfsiphash-1-3';
  /** 16 hex characters: the key of the hash that spreads names over slots. */
  readonly hashKey: string;
  /** 64 hex characters: the key that turns idempotency keys into tokens. */
  readonly secret: string;
  /** The name of the shard that stores this copy. */
  readonly shard: string;
  /** The shards, with their weights, over which the slots were spread at bootstrap. */
  readonly birth: readonly { readonly name: string; readonly weight: number }[];
  /** True once every shard has all its slot records. */
  readonly born: boolean;
  /**
   * The shard's place, if the cluster has places. `slots`, `birth` and `born` then describe only this
   * place.
   */
  readonly place?: string | undefined;
  /**
   * All places, in order. Copies outside the first place may lack some places, or have an outdated `born`.
   */
  readonly places?: readonly PlaceRecord[] | undefined;
  /** Set only while places are being added to a cluster that had none: the format to return to on failure. */
  readonly adding?: number | undefined;
  /** The cluster has had places from the start, so no name has ever changed its place. */
  readonly alwaysPlaced?: true | undefined;
  /**
   * Rises whenever a copy of the whole cluster is accepted, so that clients can tell the copy from an original that
   * comes back. Absent means 0. A restore of one etcd shard leaves it alone, because its processes keep running.
   */
  readonly restore?: number | undefined;
}

export interface PlaceRecord {
  readonly name: string;
  readonly slots: number;
  readonly birth: readonly { readonly name: string; readonly weight: number }[];
  readonly born: boolean;
}

export interface HaltedRecord {
  /** A human-readable explanation. */
  readonly reason: string;
  /**
   * Set once an operator has accepted the data and all counters are raised. The shard may be served after
   * it has been halted for this long.
   */
  readonly waitMs?: number;
  /**
   * Set once the slots of a lost shard have been recreated empty. The shard may be served this long after
   * a worker first sees the field. Versions that don't support the field keep the shard halted.
   */
  readonly emptyWaitMs?: number;
  /** The checksum of the backup file that `holdfast shards restore` has found in the shard. */
  readonly backup?: string | undefined;
}

export interface EvictedRecord {
  /** The address of the process that deleted the term keys. */
  readonly by: string;
  readonly cause: string;
  readonly terms: readonly string[];
}

export function encodeRecord(
  record: SlotRecord | MovedRecord | ClusterRecord | HaltedRecord | EvictedRecord,
): Uint8Array {
  return Buffer.from(JSON.stringify(record));
}

/** A slot record without the fields that version 0.1.0 did not write yet. */
type StoredSlotRecord = Omit<SlotRecord, 'next' | 'checkpoint'> & {
  readonly next?: string | null;
  readonly checkpoint: (Omit<CheckpointRef, 'bytes'> & { readonly bytes?: number }) | null;
};

/**
 * Caches the last decoded slot record. Slots that are new, or were taken together, have identical
 * records.
 */
let lastSlotRecord = { text: '', record: NEW_SLOT };

/** Equal records may be the same object. */
export function decodeSlotRecord(value: Uint8Array): SlotRecord {
  const text = Buffer.from(value.buffer, value.byteOffset, value.length).toString('utf8');
  if (text !== lastSlotRecord.text) lastSlotRecord = { text, record: parseSlotRecord(text) };
  return lastSlotRecord.record;
}

function parseSlotRecord(text: string): SlotRecord {
  const record = JSON.parse(text) as StoredSlotRecord;
  const { next = null, checkpoint } = record;
  if (checkpoint === null) return { ...record, next, checkpoint };
  const bytes = checkpoint.bytes ?? checkpoint.chunks * LIMITS.checkpointChunkBytes;
  return { ...record, next, checkpoint: { ...checkpoint, bytes } };
}

export function decodeMovedRecord(value: Uint8Array): MovedRecord {
  return JSON.parse(Buffer.from(value).toString('utf8')) as MovedRecord;
}

export function decodeClusterRecord(value: Uint8Array): ClusterRecord {
  return JSON.parse(Buffer.from(value).toString('utf8')) as ClusterRecord;
}

export function encodeRestores(restores: number): Uint8Array {
  return Buffer.from(String(restores));
}

export function decodeRestores(value: Uint8Array): number {
  return Number(Buffer.from(value).toString('utf8'));
}

export function decodeEvicted(value: Uint8Array): EvictedRecord {
  return JSON.parse(Buffer.from(value).toString('utf8')) as EvictedRecord;
}

export function decodeHalted(value: Uint8Array): HaltedRecord {
  return JSON.parse(Buffer.from(value).toString('utf8')) as HaltedRecord;
}

/** Encodes a term record so that state and seq can be overwritten: `…,"state":"s","seq":"000000000000"}`. */
export function encodeTermRecord(record: TermRecord): Uint8Array {
  const { state, seq, ...rest } = record;
  const fixed = { state: state[0], seq: String(seq).padStart(SEQ_DIGITS, '0') };
  return Buffer.from(JSON.stringify({ ...rest, ...fixed }));
}

/** Number of bytes from the letter of the state to the end of a term record. */
const FROM_STATE = 's","seq":"'.length + SEQ_DIGITS + '"}'.length;

/** Overwrites the state in a value that encodeTermRecord made. */
export function patchTermState(value: Uint8Array, state: TermState): void {
  value[value.length - FROM_STATE] = state.charCodeAt(0);
}

/** Overwrites the seq in a value that encodeTermRecord made. */
export function patchTermSeq(value: Uint8Array, seq: number): void {
  let rest = seq;
  for (let at = value.length - 3; at > value.length - 3 - SEQ_DIGITS; at--) {
    value[at] = 48 + (rest % 10);
    rest = Math.floor(rest / 10);
  }
}

export function decodeTermRecord(value: Uint8Array): TermRecord {
  const record = JSON.parse(Buffer.from(value).toString('utf8')) as Omit<TermRecord, 'state' | 'seq'> & {
    state: string;
    seq: string;
  };
  const state = TERM_STATES.find((name) => name[0] === record.state) ?? 'serving';
  return { ...record, state, seq: Number(record.seq) };
}
