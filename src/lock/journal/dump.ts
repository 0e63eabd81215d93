/**
 * Converts entries and checkpoints to plain objects, so that people can read them.
 * The command `holdfast journal dump` prints these objects.
 *
 * A lock token is the secret of the lock's holder, so the output shows only its
 * fingerprint. Ended tokens are stored as fingerprints anyway. Session ids are
 * secret as well.
 */
import { MODE_NAMES, Mode } from '../../platform/op.ts';
import { readCheckpoint } from './checkpoint-reader.ts';
import { ClearedFlag, type Effect, EffectKind, readEffects } from './effects.ts';
import { describeFiring, describeJob, describeJobChange, type JobsDescription } from './job-dump.ts';
import { decodeGroup } from './group-checkpoint.ts';
import { fingerprintText } from '../table/ended-tokens.ts';
import { SessionSlot } from '../session-state/session-slots.ts';
import type { ClaimRecord } from './records.ts';
import { isLostPrincipal, withRepairedLabels } from './session-labels.ts';
import { RowKind } from '../table/row-kinds.ts';
import { stubKindOf } from '../transitions.ts';

const REASONS = ['', 'released', 'expired', 'forced', 'session_ended'] as const;
const WITHDRAW_REASONS = ['', 'released', 'cancelled', 'wait_timeout', 'lost'] as const;
const NAMESPACE_END = 0;
/** Without `ignoreBOM`, a name or owner would lose a leading U+FEFF. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

export interface ClaimDescription {
  /** Absent: the default namespace. */
  readonly namespace?: string;
  readonly name: string;
  readonly hash: string;
  readonly ttlMs: number;
  readonly tokenFingerprint: string;
  /** Absent: exclusive. */
  readonly mode?: string;
  readonly limit?: number;
  /** Absent: 1. */
  readonly permits?: number;
  readonly owner?: string;
  readonly principal?: string;
  readonly lockDelayMs?: number;
  /** The end of this claim is remembered longer. */
  readonly keyed?: true;
  /** Numbers of the stubs that the claim is bound to. With `batch` it is pending. */
  readonly session?: number;
  readonly batch?: number;
  /** JSON text. */
  readonly metadata?: string;
}

export interface StubDescription {
  readonly namespace?: string;
  /**
   * `session` is stored in the session's own slot. The stubs are in slots that have
   * claims of a session or batch.
   */
  readonly of: 'session' | 'session stub' | 'batch';
  readonly idFingerprint: string;
  readonly hash: string;
  readonly ttlMs: number;
  readonly owner?: string;
  readonly principal?: string;
  /** An earlier version stored the session without its principal. */
  readonly principalLost?: true;
}

/** When an effect was committed, or a row was granted or queued. */
interface Timed {
  readonly time?: string;
}

export type EffectDescription = { readonly slot: number; readonly number: number } & Timed &
  (
    | ({ readonly effect: 'granted'; readonly fencingToken: number } & ClaimDescription)
    | ({ readonly effect: 'queued' } & ClaimDescription)
    | { readonly effect: 'raised'; readonly to: number }
    | { readonly effect: 'forgotten'; readonly sessionFingerprint: number }
    | ({ readonly effect: 'opened' } & StubDescription)
    | ({ readonly effect: 'jobs' } & JobsDescription)
    | ({ readonly fencingToken: number; readonly hash: string } & (
        | { readonly effect: 'renewed'; readonly ttlMs: number; readonly metadata?: string }
        | { readonly effect: 'ended' | 'withdrawn' | 'closed'; readonly reason: string }
        | {
            readonly effect: 'adopted';
            readonly ttlMs: number;
            readonly tokenFingerprint: string;
            readonly owner?: string;
          }
        | { readonly effect: 'promoted' | 'confirmed' | 'downgraded' }
        | {
            readonly effect: 'cleared';
            readonly all: boolean;
            readonly reason?: string;
            readonly principal?: string;
          }
        | { readonly effect: 'joined'; readonly sessionSlot: number; readonly state: string }
      ))
  );

export type CheckpointDescription =
  | { readonly record: 'state'; readonly slot: number; readonly counter: number }
  | ({ readonly record: 'claim' | 'delay'; readonly fencingToken: number } & ClaimDescription & Timed)
  | ({ readonly record: 'waiter'; readonly number: number } & ClaimDescription & Timed)
  | { readonly record: 'times'; readonly untimedUpTo: number }
  | ({ readonly record: 'stub'; readonly number: number } & StubDescription)
  | { readonly record: 'joined'; readonly sessionSlot: number; readonly state: string }
  | ({ readonly record: 'clock' | 'job' | 'firing' } & JobsDescription)
  | { readonly record: 'forced'; readonly fencingToken: number }
  | { readonly record: 'expired'; readonly sessionFingerprint: number }
  | { readonly record: 'left'; readonly leftMs: number }
  | { readonly record: 'ended' | 'keyed'; readonly tokenFingerprint: string; readonly ageMs: number };

/** Describes the effects of one entry, which is the value of a `journal/…` key. @throws JournalError */
export function describeEntry(bytes: Uint8Array): EffectDescription[] {
  const effects: EffectDescription[] = [];
  readEffects(bytes, 0, bytes.length, (effect) =>
    effects.push({ ...describeEffect(effect), ...timeOf(effect) }),
  );
  return effects;
}

/** Describes all records of a checkpoint. `chunks` must be in order. @throws JournalError */
export function describeCheckpoint(chunks: readonly Uint8Array[]): CheckpointDescription[] {
  const records: CheckpointDescription[] = [];
  const numbered = (record: 'claim' | 'delay', claim: ClaimRecord) =>
    records.push({ record, fencingToken: claim.fencingToken, ...describeClaim(claim), ...timeOf(claim) });
  readCheckpoint(chunks, {
    state: (slot, counter) => records.push({ record: 'state', slot, counter }),
    times: (untimedUpTo) => records.push({ record: 'times', untimedUpTo }),
    stub: (stub) => records.push({ record: 'stub', number: stub.fencingToken, ...describeStub(stub) }),
    joined: (sessionSlot, state) => records.push({ record: 'joined', sessionSlot, state: stateName(state) }),
    forced: (fencingToken) => records.push({ record: 'forced', fencingToken }),
    expired: (sessionFingerprint) => records.push({ record: 'expired', sessionFingerprint }),
    claim: (claim) => numbered('claim', claim),
    waiter: (claim) =>
      records.push({
        record: 'waiter',
        number: claim.fencingToken,
        ...describeClaim(claim),
        ...timeOf(claim),
      }),
    delay: (claim) => numbered('delay', claim),
    clock: (clockMs) => records.push({ record: 'clock', clockMs }),
    job: (job) => records.push({ record: 'job', ...describeJob(job) }),
    firing: (firing) => records.push({ record: 'firing', ...describeFiring(firing) }),
    left: (leftMs) => records.push({ record: 'left', leftMs }),
    ended: (low, high, ageMs, keyed) =>
      records.push({ record: keyed ? 'keyed' : 'ended', tokenFingerprint: hex(high) + hex(low), ageMs }),
  });
  return records;
}

function timeOf({ timeMs }: ClaimRecord): Timed {
  return timeMs === 0 ? {} : { time: new Date(timeMs).toISOString() };
}

function describeEffect(effect: Effect): EffectDescription {
  const { slot, number, fencingToken, kind } = effect;
  const where = { slot, number };
  if (kind === EffectKind.granted)
    return { ...where, effect: 'granted', fencingToken, ...describeClaim(effect) };
  if (kind === EffectKind.queued) return { ...where, effect: 'queued', ...describeClaim(effect) };
  if (kind === EffectKind.opened) return { ...where, effect: 'opened', ...describeStub(effect) };
  if (kind === EffectKind.raised && effect.forgotten >= 0)
    return { ...where, effect: 'forgotten', sessionFingerprint: effect.forgotten };
  if (kind === EffectKind.raised) return { ...where, effect: 'raised', to: effect.counter };
  if (kind === EffectKind.jobs) return { ...where, effect: 'jobs', ...describeJobChange(effect.jobChange) };
  const meant = { fencingToken, hash: hex(effect.hash) };
  switch (kind) {
    case EffectKind.renewed:
      return { ...where, effect: 'renewed', ...meant, ttlMs: effect.ttlMs, ...describeMetadata(effect) };
    case EffectKind.ended:
      return { ...where, effect: 'ended', ...meant, reason: REASONS[effect.reason] };
    case EffectKind.closed:
      return { ...where, effect: 'closed', ...meant, reason: REASONS[effect.reason] };
    case EffectKind.withdrawn:
      return { ...where, effect: 'withdrawn', ...meant, reason: WITHDRAW_REASONS[effect.reason] };
    case EffectKind.promoted:
      return { ...where, effect: 'promoted', ...meant };
    case EffectKind.confirmed:
      return { ...where, effect: 'confirmed', ...meant };
    case EffectKind.downgraded:
      return { ...where, effect: 'downgraded', ...meant };
    case EffectKind.adopted: {
      const tokenFingerprint = fingerprintText(effect.hash, effect.bytes, effect.tokenAt, effect.tokenLength);
      return {
        ...where,
        effect: 'adopted',
        ...meant,
        ttlMs: effect.ttlMs,
        tokenFingerprint,
        ...describeOwner(effect),
      };
    }
    case EffectKind.cleared:
      return { ...where, effect: 'cleared', ...meant, ...describeCleared(effect) };
    default:
      return {
        ...where,
        effect: 'joined',
        ...meant,
        sessionSlot: effect.joinedSlot,
        state: stateName(effect.joinedState),
      };
  }
}

function describeCleared(effect: Effect): { all: boolean; reason?: string; principal?: string } {
  return {
    all: (effect.cleared & ClearedFlag.one) === 0,
    ...(effect.metadataLength === 0
      ? {}
      : { reason: slice(effect, effect.metadataAt, effect.metadataLength) }),
    ...describePrincipal(effect),
  };
}

function describeClaim(claim: ClaimRecord): ClaimDescription {
  const [namespace, nameAt] = namespaceOf(claim);
  return {
    ...namespace,
    name: slice(claim, nameAt, claim.keyAt + claim.keyLength - nameAt),
    hash: hex(claim.hash),
    ttlMs: claim.ttlMs,
    tokenFingerprint: fingerprintText(claim.hash, claim.bytes, claim.tokenAt, claim.tokenLength),
    ...(claim.mode === Mode.exclusive ? {} : { mode: MODE_NAMES[claim.mode] }),
    ...(claim.limit === 0 ? {} : { limit: claim.limit }),
    ...(claim.permits === 0 ? {} : { permits: claim.permits }),
    ...describeOwner(claim),
    ...describePrincipal(claim),
    ...(claim.lockDelayMs === 0 ? {} : { lockDelayMs: claim.lockDelayMs }),
    ...(claim.keyed ? { keyed: true } : {}),
    ...(claim.stub === 0 ? {} : { session: claim.stub }),
    ...(claim.batch === 0 ? {} : { batch: claim.batch }),
    ...describeMetadata(claim),
  };
}

function describeStub(stored: ClaimRecord): StubDescription {
  const kind = stubKindOf(stored.bytes, stored.keyAt, stored.keyLength);
  const stub = kind === RowKind.session ? withRepairedLabels(stored) : stored;
  const [namespace, markAt] = namespaceOf(stub);
  const idAt = markAt + 1;
  return {
    ...namespace,
    of: kind === RowKind.session ? 'session' : kind === RowKind.stub ? 'session stub' : 'batch',
    idFingerprint: fingerprintText(0, stub.bytes, idAt, stub.keyAt + stub.keyLength - idAt),
    hash: hex(stub.hash),
    ttlMs: stub.ttlMs,
    ...describeOwner(stub),
    ...(isLostPrincipal(stub.bytes, stub.principalAt, stub.principalLength)
      ? { principalLost: true }
      : describePrincipal(stub)),
  };
}

/** Returns the namespace in the key, and the offset of what follows it. */
function namespaceOf(claim: ClaimRecord): [{ namespace?: string }, number] {
  const { bytes, keyAt, keyLength } = claim;
  // The id of a batch may contain zeros, but no namespace begins with the same byte as such an id.
  const isMarked = keyLength > 0 && bytes[keyAt] < 4;
  const separator = isMarked ? -1 : bytes.subarray(keyAt, keyAt + keyLength).indexOf(NAMESPACE_END);
  if (separator < 0) return [{}, keyAt];
  return [{ namespace: slice(claim, keyAt, separator) }, keyAt + separator + 1];
}

function describeOwner(claim: ClaimRecord): { owner?: string } {
  return claim.ownerLength === 0 ? {} : { owner: slice(claim, claim.ownerAt, claim.ownerLength) };
}

function describePrincipal(claim: ClaimRecord): { principal?: string } {
  if (claim.principalLength === 0) return {};
  return { principal: slice(claim, claim.principalAt, claim.principalLength) };
}

function describeMetadata(claim: ClaimRecord): { metadata?: string } {
  return claim.metadataLength === 0 ? {} : { metadata: slice(claim, claim.metadataAt, claim.metadataLength) };
}

function stateName(state: SessionSlot): string {
  return state === SessionSlot.active ? 'active' : 'pending';
}

function slice(claim: ClaimRecord, at: number, length: number): string {
  return decoder.decode(claim.bytes.subarray(at, at + length));
}

function hex(word: number): string {
  return word.toString(16).padStart(8, '0');
}

/** @throws JournalError */
export function describeGroup(bytes: Uint8Array): CheckpointDescription[] {
  return [...decodeGroup(bytes).chunks.values()].flatMap((chunk) => describeCheckpoint([chunk]));
}
