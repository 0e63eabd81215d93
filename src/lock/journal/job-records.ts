/**
 * The stored form of jobs and firings (docs/internals/journal.md), in effects and in checkpoints.
 *
 *   change := clockMs:varint [job firing | string string]     by the effect's flags: JobChangeKind
 *   job    := string lastSuccessAt:varint failures:varint
 *   firing := string string outcome:u8 attempts:varint number:varint startedAt:varint endedAt:varint
 *             keepMs:varint keptUntil:varint claim:varint token:varint       the key, then the owner
 *   string := length:varint bytes
 */
import { LIMITS } from '../../platform/limits.ts';
import { latin1 } from '../latin1.ts';
import { FIRING_OUTCOMES, type FiringRecord, type JobRecord, type JobTable } from '../table/job-table.ts';
import type { ByteReader, ByteWriter } from './codec.ts';

const LOCK_KEY_BYTES_MAX = LIMITS.namespaceBytesMax + 1 + LIMITS.nameBytesMax;
/** The latest time that a Date can hold. */
const TIME_MS_MAX = 8.64e15;
const VARINT_MAX = Number.MAX_SAFE_INTEGER;
/** The stored outcome of a firing that was skipped after an attempt. Without an attempt, it is `succeeded`. */
const SKIPPED = 4;

/** Three strings with their lengths, the outcome, and eleven varints. */
export const JOB_CHANGE_BYTES_MAX =
  LOCK_KEY_BYTES_MAX + LIMITS.firingKeyBytesMax + LIMITS.ownerBytesMax + 3 * 2 + 1 + 11 * 8;

/** One effect on a slot's JobTable. Each also stores the table's clock. */
export type JobChange =
  | { readonly kind: 'clock' }
  | { readonly kind: 'recorded'; readonly job: JobRecord; readonly firing: FiringRecord }
  | { readonly kind: 'dropped'; readonly jobKey: string; readonly key: string };

export type StoredJobChange = JobChange & { readonly clockMs: number };

/** The flags of the effect. */
export const JobChangeKind = { clock: 0x00, recorded: 0x10, dropped: 0x20 } as const;

export function writeJobChange(writer: ByteWriter, change: JobChange, clockMs: number): void {
  writer.varint(clockMs);
  if (change.kind === 'recorded') {
    writeJob(writer, change.job);
    writeFiring(writer, change.firing);
  } else if (change.kind === 'dropped') {
    writeString(writer, change.jobKey);
    writeString(writer, change.key);
  }
}

/** @param number the number of the effect */
export function readJobChange(reader: ByteReader, flags: number, number: number): StoredJobChange {
  const clockMs = readClock(reader);
  if (flags === JobChangeKind.clock) return { kind: 'clock', clockMs };
  if (flags === JobChangeKind.recorded)
    return { kind: 'recorded', clockMs, job: readJob(reader), firing: readFiring(reader, number) };
  if (flags !== JobChangeKind.dropped) reader.fail('the effect has flags of a later version');
  return { kind: 'dropped', clockMs, jobKey: readLockKey(reader), key: readFiringKey(reader) };
}

/** For the machine and for replay. Returns false if the change drops a record that does not exist. */
export function applyJobChange(table: JobTable, change: JobChange): boolean {
  if (change.kind === 'recorded') table.put(change.job, change.firing);
  if (change.kind !== 'dropped') return true;
  const firing = table.jobs.get(change.jobKey)?.find(change.key);
  if (firing !== undefined) table.drop(firing);
  return firing !== undefined;
}

export function readClock(reader: ByteReader): number {
  return reader.varint('clockMs', 0, VARINT_MAX);
}

export function writeJob(writer: ByteWriter, { key, lastSuccessAt, failures }: JobRecord): void {
  writeString(writer, key);
  writer.varint(lastSuccessAt);
  writer.varint(failures);
}

export function readJob(reader: ByteReader): JobRecord {
  return {
    key: readLockKey(reader),
    lastSuccessAt: reader.varint('lastSuccessAt', 0, TIME_MS_MAX),
    failures: reader.varint('failures', 0, VARINT_MAX),
  };
}

export function writeFiring(writer: ByteWriter, firing: FiringRecord): void {
  writeString(writer, firing.key);
  writeString(writer, firing.owner);
  writer.u8(firing.isSkipped && firing.attempts > 0 ? SKIPPED : FIRING_OUTCOMES.indexOf(firing.outcome));
  writer.varint(firing.attempts);
  writer.varint(firing.number);
  writer.varint(firing.startedAt);
  writer.varint(firing.endedAt);
  writer.varint(firing.keepMs);
  writer.varint(firing.keptUntil);
  writer.varint(firing.fencingToken);
  writer.varint(firing.tokenFingerprint);
}

/** @param counter the number of the slot's latest effect */
export function readFiring(reader: ByteReader, counter: number): FiringRecord {
  const key = readFiringKey(reader);
  const owner = readString(reader, 'ownerLength', 0, LIMITS.ownerBytesMax);
  const outcome = reader.varint('outcome', 0, SKIPPED);
  const attempts = reader.varint('attempts', 0, VARINT_MAX);
  return {
    key,
    owner,
    outcome: outcome === SKIPPED ? 'succeeded' : FIRING_OUTCOMES[outcome],
    isSkipped: outcome === SKIPPED || attempts === 0,
    attempts,
    number: reader.varint('number', 1, counter),
    startedAt: reader.varint('startedAt', 0, TIME_MS_MAX),
    endedAt: reader.varint('endedAt', 0, TIME_MS_MAX),
    keepMs: reader.varint('keepMs', 0, LIMITS.ttlMsMax),
    keptUntil: reader.varint('keptUntil', 0, VARINT_MAX),
    fencingToken: reader.varint('claim', 0, counter),
    tokenFingerprint: reader.varint('token', 0, VARINT_MAX),
  };
}

/** Writes the bytes of a string that has one character per byte. */
export function writeLatin1(writer: ByteWriter, text: string): void {
  for (let i = 0; i < text.length; i++) writer.u8(text.charCodeAt(i));
}

function writeString(writer: ByteWriter, text: string): void {
  writer.varint(text.length);
  writeLatin1(writer, text);
}

function readLockKey(reader: ByteReader): string {
  return readString(reader, 'keyLength', 1, LOCK_KEY_BYTES_MAX);
}

function readFiringKey(reader: ByteReader): string {
  return readString(reader, 'firingLength', 1, LIMITS.firingKeyBytesMax);
}

function readString(reader: ByteReader, what: string, min: number, max: number): string {
  const length = reader.varint(what, min, max);
  return latin1(reader.bytes, reader.skip(length), length);
}
