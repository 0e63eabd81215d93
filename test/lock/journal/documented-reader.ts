/**
 * A simple reader of entries and checkpoints, written only from docs/internals/journal.md. If it can read what
 * Holdfast writes, other programs can too. It shares no code with the codec, so the simulation's audit, which
 * uses it, does not repeat the codec's mistakes.
 */
import { Buffer } from 'node:buffer';

interface Numbered {
  readonly slot: number;
  readonly number: number;
  readonly hash: number;
  /** Number of the claim, waiter or stub that the effect creates or changes. */
  readonly of: number;
}

/** A claim or a waiter. */
export interface JournalRow {
  readonly hash: number;
  readonly name: string;
  /** In hex. */
  readonly token: string;
  readonly owner: string;
  readonly metadata: string;
  readonly principal: string;
  readonly ttlMs: number;
  readonly mode: number;
  readonly limit: number;
  readonly permits: number;
  readonly lockDelayMs: number;
  readonly keyed: boolean;
  /** Numbers of the stubs that the row is bound to, 0 = none. */
  readonly stub: number;
  readonly batch: number;
}

/** A session, or a stub of a session or batch. Its name is in latin1. */
export type JournalStub = Pick<JournalRow, 'hash' | 'name' | 'owner' | 'principal' | 'ttlMs'>;

/** The record of a firing, without its times of day and its token. */
type JournalFiring = { readonly key: string; readonly owner: string } & Readonly<
  Record<'outcome' | 'attempts' | 'number' | 'keepMs' | 'keptUntil' | 'claim', number>
>;

export type JournalEffect = Numbered &
  (
    | (JournalRow & { readonly kind: 'granted' | 'queued' })
    | { readonly kind: 'renewed'; readonly ttlMs: number; readonly metadata: string }
    | { readonly kind: 'ended'; readonly reason: number }
    | { readonly kind: 'withdrawn'; readonly reason: number }
    | { readonly kind: 'closed'; readonly reason: number }
    | { readonly kind: 'promoted' }
    | { readonly kind: 'confirmed' }
    | { readonly kind: 'downgraded' }
    | { readonly kind: 'raised'; readonly to: number }
    | { readonly kind: 'forgotten'; readonly fingerprint: number }
    | { readonly kind: 'adopted'; readonly ttlMs: number; readonly token: string; readonly newOwner?: string }
    | {
        readonly kind: 'cleared';
        readonly onlyOne: boolean;
        readonly reason: string;
        readonly principal: string;
      }
    | (JournalStub & { readonly kind: 'opened' })
    | { readonly kind: 'jobs'; readonly clockMs: number; readonly firing: JournalFiring | undefined }
    | { readonly kind: 'joined'; readonly to: number; readonly active: boolean }
  );

export type CheckpointRecord =
  | (JournalRow & { readonly kind: 'claim' | 'waiter' | 'delay'; readonly number: number })
  | (JournalStub & { readonly kind: 'stub'; readonly number: number })
  | { readonly kind: 'clock'; readonly clockMs: number }
  | { readonly kind: 'times'; readonly wallMs: number; readonly untimedUpTo: number }
  | { readonly kind: 'job'; readonly name: string }
  | (JournalFiring & { readonly kind: 'firing' })
  | { readonly kind: 'forced' | 'expired'; readonly value: number }
  | { readonly kind: 'left'; readonly leftMs: number }
  | { readonly kind: 'joined'; readonly to: number; readonly active: boolean }
  | { readonly kind: 'ended' | 'keyed'; readonly ageMs: number; readonly fingerprint: string };

interface Checkpoint {
  slot: number;
  counter: number;
  records: CheckpointRecord[];
}

const VERSION = 1;
const COMPACT = 2;
const KINDS = [
  '',
  'granted',
  'renewed',
  'ended',
  'queued',
  'promoted',
  'withdrawn',
  'cleared',
  'opened',
  'closed',
  'confirmed',
  'joined',
  'downgraded',
  'adopted',
  'raised',
] as const;
const RECORDS = [
  '',
  'claim',
  'ended',
  'sum',
  'left',
  'waiter',
  'stub',
  'delay',
  'joined',
  'keyed',
  'forced',
  'expired',
] as const;
const TIME = 0xf0;
const BASE = 0xe0;
const COMMON = [0x10, 0x30, 0x50, 0x70];
const TIMES_RECORD = 15;
const JOBS_EFFECT = 15;
const JOB_RECORDS = { clock: 12, job: 13, firing: 14 };
const FLAG = [0x10, 0x20, 0x40, 0x80] as const;

/** @throws Error if the bytes are not a valid entry */
export function readJournalEntry(entry: Uint8Array): JournalEffect[] {
  const reader = new Reader(Buffer.from(entry));
  const version = reader.u8();
  if (version !== VERSION && version !== COMPACT) throw new Error(`entry of version ${version}`);
  const effects: JournalEffect[] = [];
  while (!reader.isOver) if (!reader.readsShared(version === COMPACT)) effects.push(reader.effect());
  return effects;
}

/** @throws Error if the chunks are not a valid checkpoint */
export function readCheckpoint(chunks: readonly Buffer[]): Checkpoint {
  const read: Checkpoint = { slot: 0, counter: 0, records: [] };
  for (const [index, chunk] of chunks.entries()) {
    const reader = new Reader(chunk.subarray(0, -4));
    const [version, flags] = [reader.u8(), reader.u8()];
    if (version !== VERSION || flags !== Number(index === chunks.length - 1)) throw new Error('chunk');
    if (crc32(chunk.subarray(0, -4)) !== chunk.readUInt32LE(chunk.length - 4)) throw new Error('crc');
    read.slot = reader.varint();
    read.counter = reader.varint();
    if (reader.varint() !== index) throw new Error('index');
    while (!reader.isOver) {
      const record = reader.record(read.records);
      if (record !== undefined) read.records.push(record);
    }
  }
  return read;
}

class Reader {
  private readonly bytes: Buffer;
  private at = 0;
  private base = 0;
  private common: Pick<JournalRow, 'ttlMs' | 'owner' | 'principal'> | undefined;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  get isOver(): boolean {
    return this.at >= this.bytes.length;
  }

  u8(): number {
    return this.bytes.readUInt8(this.at++);
  }

  readsShared(isCompact: boolean): boolean {
    const head = this.bytes[this.at];
    if (head !== TIME && !(isCompact && [BASE, ...COMMON].includes(head))) return false;
    this.at++;
    if (head === TIME) this.take(6);
    else if (head === BASE) this.base = this.varint();
    else {
      const ttlMs = this.varint();
      const lengths = [FLAG[1], FLAG[2]].map((flag) => (head & flag ? this.varint() : 0));
      const [owner, principal] = lengths.map((length) => this.take(length).toString());
      this.common = { ttlMs, owner, principal };
    }
    return true;
  }

  effect(): JournalEffect {
    const head = this.u8();
    const kind = KINDS[head & 0x0f];
    const slot = this.varint();
    const number = this.base + this.varint();
    if ((head & 0x0f) === JOBS_EFFECT) return { slot, number, hash: 0, of: number, ...this.jobsChange(head) };
    switch (kind) {
      case 'granted':
      case 'queued':
        return { kind, slot, number, of: number, ...this.row(head, number) };
      case 'opened':
        return { kind, slot, number, of: number, ...this.stub(head) };
      case 'raised':
        if (head & FLAG[0])
          return { kind: 'forgotten', slot, number, of: number, hash: 0, fingerprint: this.varint() };
        return { kind, slot, number, of: number, hash: 0, to: this.varint() };
      case '':
      case undefined:
        throw new Error(`an effect of kind ${head & 0x0f}`);
    }
    const hash = this.hash();
    const meant = { slot, number, hash, of: number - this.varint() };
    switch (kind) {
      case 'renewed': {
        const ttlMs = this.varint();
        return { kind, ...meant, ttlMs, metadata: head & FLAG[2] ? this.take(this.varint()).toString() : '' };
      }
      case 'ended':
      case 'withdrawn':
      case 'closed':
        return { kind, ...meant, reason: (head >>> 4) & 7 };
      case 'cleared': {
        const reasonLength = head & FLAG[1] ? this.varint() : 0;
        const principalLength = head & FLAG[2] ? this.varint() : 0;
        const [reason, principal] = [reasonLength, principalLength].map((length) =>
          this.take(length).toString(),
        );
        return { kind, ...meant, onlyOne: (head & FLAG[0]) !== 0, reason, principal };
      }
      case 'adopted':
        return {
          kind,
          ...meant,
          ttlMs: this.varint(),
          token: this.take(this.u8()).toString('hex'),
          ...(head & FLAG[0] ? { newOwner: this.take(this.varint()).toString() } : {}),
        };
      case 'joined':
        return { kind, ...meant, to: this.varint(), active: (head & FLAG[0]) !== 0 };
      default:
        return { kind, ...meant };
    }
  }

  /** Returns undefined for the sum, after comparing it with the `earlier` records. */
  record(earlier: readonly CheckpointRecord[]): CheckpointRecord | undefined {
    const head = this.u8();
    if (head === TIMES_RECORD) return { kind: 'times', wallMs: this.varint(), untimedUpTo: this.varint() };
    if (head === JOB_RECORDS.clock) return { kind: 'clock', clockMs: this.varint() };
    if (head === JOB_RECORDS.job) return { kind: 'job', name: this.job() };
    if (head === JOB_RECORDS.firing) return { kind: 'firing', ...this.firing() };
    const kind = RECORDS[head & 0x0f];
    if (kind === 'claim' || kind === 'waiter' || kind === 'delay') {
      const number = this.varint();
      const row = this.row(head, number);
      // Skips the age.
      if (kind !== 'delay' && earlier[0]?.kind === 'times') this.varint();
      return { kind, number, ...row };
    }
    if (kind === 'stub') return { kind, number: this.varint(), ...this.stub(head) };
    if (kind === 'joined') return { kind, to: this.varint(), active: (head & FLAG[0]) !== 0 };
    if (!kind || head > 0x0f) throw new Error(`a record with the head ${head}`);
    if (kind === 'forced' || kind === 'expired') return { kind, value: this.varint() };
    if (kind === 'left') {
      if (!['claim', 'stub', 'delay'].includes(earlier.at(-1)?.kind ?? ''))
        throw new Error('a time of nothing');
      return { kind, leftMs: this.varint() };
    }
    if (kind !== 'sum')
      return {
        kind,
        ageMs: this.varint(),
        fingerprint: this.take(8).readBigUInt64LE().toString(16).padStart(16, '0'),
      };
    for (const counted of ['claim', 'ended'])
      if (this.varint() !== earlier.filter((one) => one.kind === counted).length) throw new Error('sum');
    return undefined;
  }

  private row(head: number, number: number): JournalRow {
    const more = head & FLAG[3] ? this.u8() : 0;
    const hash = this.hash();
    const ttlMs = this.common?.ttlMs ?? this.varint();
    const keyLength = this.varint();
    const tokenLength = head & FLAG[0] ? 16 : this.u8();
    const ownerLength = head & FLAG[1] ? this.varint() : 0;
    const metadataLength = head & FLAG[2] ? this.varint() : 0;
    const mode = more & 3;
    const limit = mode === 2 ? this.varint() : 0;
    const permits = more & 0x80 ? this.varint() : 1;
    const lockDelayMs = more & 0x08 ? this.varint() : 0;
    const principalLength = more & 0x10 ? this.varint() : 0;
    const stub = more & 0x20 ? number - this.varint() : 0;
    const batch = more & 0x40 ? number - this.varint() : 0;
    const name = this.take(keyLength).toString();
    const token = this.take(tokenLength).toString('hex');
    const owner = this.take(ownerLength).toString();
    const metadata = this.take(metadataLength).toString();
    const principal = this.take(principalLength).toString();
    const keyed = (more & 0x04) !== 0;
    return {
      hash,
      name,
      token,
      owner,
      metadata,
      principal,
      ttlMs,
      mode,
      limit,
      permits,
      lockDelayMs,
      keyed,
      stub,
      batch,
      ...this.common,
    };
  }

  private stub(head: number): JournalStub {
    const hash = this.hash();
    const ttlMs = this.varint();
    const keyLength = this.varint();
    const ownerLength = head & FLAG[1] ? this.varint() : 0;
    const principalLength = head & FLAG[2] ? this.varint() : 0;
    const name = this.take(keyLength).toString('latin1');
    const owner = this.take(ownerLength).toString();
    return { hash, name, ttlMs, owner, principal: this.take(principalLength).toString() };
  }

  private jobsChange(head: number): { kind: 'jobs'; clockMs: number; firing: JournalFiring | undefined } {
    const clockMs = this.varint();
    if (head & FLAG[0]) this.job();
    if (head & FLAG[1]) this.strings(2);
    return { kind: 'jobs', clockMs, firing: head & FLAG[0] ? this.firing() : undefined };
  }

  /** Returns its name. */
  private job(): string {
    const [name] = this.strings(1);
    this.varints(2);
    return name;
  }

  private firing(): JournalFiring {
    const [key, owner] = this.strings(2);
    const [outcome, attempts, number, , , keepMs, keptUntil, claim] = this.varints(9);
    return { key, owner, outcome, attempts, number, keepMs, keptUntil, claim };
  }

  private strings(count: number): string[] {
    return Array.from({ length: count }, () => this.take(this.varint()).toString());
  }

  private varints(count: number): number[] {
    return Array.from({ length: count }, () => this.varint());
  }

  private hash(): number {
    return this.take(4).readUInt32LE();
  }

  varint(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
  }

  private take(length: number): Buffer {
    const end = this.at + length;
    if (end > this.bytes.length) throw new RangeError(`the entry ends at ${this.bytes.length}, not ${end}`);
    const taken = this.bytes.subarray(this.at, end);
    this.at = end;
    return taken;
  }
}

/** Uses integers without a size limit, and cuts them to 32 bits where docs/internals/journal.md says so. */
export function fingerprint(nameHash: number, token: Buffer): string {
  const word = (value: bigint) => value & 0xffff_ffffn;
  const hash = BigInt(nameHash);
  const length = BigInt(token.length);
  let a = word((hash ^ length) * 0x9e3779b1n);
  let b = word(word(hash + length) * 0x85ebca77n);
  for (let i = 0; i < token.length; i += 4) {
    const group = Buffer.concat([token.subarray(i, i + 4), Buffer.alloc(4)]).readUInt32LE(0);
    a = word((a ^ BigInt(group)) * 0xcc9e2d51n);
    a ^= a >> 15n;
    b = word((b ^ BigInt(group)) * 0x1b873593n);
    b ^= b >> 13n;
  }
  a = word((a ^ (b >> 16n)) * 0xc2b2ae3dn);
  b = word((b ^ (a >> 15n)) * 0x27d4eb2fn);
  const low = a ^ (b >> 13n);
  const high = b ^ (low >> 16n);
  return [high, low].map((half) => half.toString(16).padStart(8, '0')).join('');
}

function crc32(bytes: Buffer): number {
  let crc = 0xffff_ffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0xedb8_8320 : crc >>> 1;
  }
  return ~crc >>> 0;
}
