/** Builds ops from plain objects, in the form that they have in a batch. */
import {
  BATCH_KEY,
  Kind,
  KindFlag,
  Mode,
  type MODE_NAMES,
  Op,
  OpFlag,
  SESSION_KEY,
  STUB_KEY,
} from '../../src/platform/op.ts';

export const SLOT = 7;
const encoder = new TextEncoder();

export interface OpWords {
  readonly kind: keyof typeof Kind;
  /** For ops on sessions and batches only the namespace of the name matters. */
  readonly name: string;
  /**
   * Any text. With the prefix `uuid:` the token has 16 bytes. Ids of sessions and
   * batches work the same way.
   */
  readonly token?: string;
  /** Of an adopt. */
  readonly newToken?: string;
  readonly ttlMs?: number;
  readonly owner?: string;
  readonly metadata?: string;
  readonly fencingToken?: number;
  readonly isEarly?: boolean;
  readonly mode?: (typeof MODE_NAMES)[number];
  readonly limit?: number;
  readonly permits?: number;
  readonly waitMs?: number;
  readonly lockDelayMs?: number;
  readonly session?: string;
  readonly batch?: string;
  readonly principal?: string;
  readonly firing?: string;
  readonly keepMs?: number | undefined;
  readonly flags?: readonly (keyof typeof OpFlag | keyof typeof KindFlag)[];
  readonly connection?: number;
  readonly attempt?: number;
  readonly id?: number;
  readonly origin?: number;
  /** The client's IP address in hexadecimal. */
  readonly address?: string;
  /** Default: the time when the op runs. */
  readonly receivedAt?: number;
  readonly transitMs?: number;
}

/** Returns only few different values on purpose, so that names share hashes, as they may in production. */
export function hashOf(name: string): number {
  let hash = 0xf0000000;
  for (const char of name) hash = (hash + char.charCodeAt(0)) >>> 0;
  return hash;
}

export function tokenBytes(token: string): Uint8Array {
  if (token.startsWith('raw:')) return encoder.encode(token.slice(4));
  if (!token.startsWith('uuid:')) return encoder.encode(token.padEnd(22, '~'));
  const bytes = new Uint8Array(16);
  bytes.set(encoder.encode(token.slice(5)).subarray(0, 16));
  return bytes;
}

function namespaceOf(name: string): string {
  return name.slice(0, name.indexOf('\0') + 1);
}

/** Whether the op is about a session, or about the stub of a session or batch. */
export function isOnStub({ kind }: OpWords): boolean {
  return Kind[kind] >= Kind.sessionOpen && Kind[kind] <= Kind.confirm;
}

/** The key of the lock, session or batch that the op is about. */
export function keyOf(words: OpWords): Uint8Array {
  const kind = Kind[words.kind];
  if (!isOnStub(words)) return encoder.encode(words.name);
  const isStub = kind >= Kind.stubRenew;
  const [mark, id] =
    words.batch === undefined
      ? [isStub ? STUB_KEY : SESSION_KEY, words.session ?? '']
      : [BATCH_KEY, words.batch];
  return Uint8Array.from([...encoder.encode(namespaceOf(words.name)), mark, ...tokenBytes(id)]);
}

const FLAGS = { ...OpFlag, ...KindFlag };
const NOTHING = new Uint8Array(0);
const OTHER_BYTES = Uint8Array.of(1, 2, 3, 4, 5);

/** Builds an op with other bytes before it, as in a batch. */
export function opOf(words: OpWords): Op {
  const op = new Op();
  const isStub = isOnStub(words);
  const key = keyOf(words);
  const texts = [
    key,
    words.token === undefined ? NOTHING : tokenBytes(words.token),
    words.newToken === undefined ? encoder.encode(words.owner ?? '') : tokenBytes(words.newToken),
    encoder.encode(words.metadata ?? ''),
    words.session === undefined || isStub ? NOTHING : tokenBytes(words.session),
    encoder.encode(words.principal ?? ''),
    words.batch === undefined || isStub ? NOTHING : tokenBytes(words.batch),
    encoder.encode(words.firing ?? ''),
  ];
  op.bytes = new Uint8Array(Buffer.concat([OTHER_BYTES, ...texts]));
  const at: number[] = [];
  let next = OTHER_BYTES.length;
  for (const text of texts) {
    at.push(next);
    next += text.length;
  }
  [op.keyAt, op.tokenAt, op.ownerAt, op.metadataAt, op.sessionAt, op.principalAt, op.batchAt] = at;
  [op.keyLength, op.tokenLength, op.ownerLength, op.metadataLength] = texts.map((text) => text.length);
  [op.sessionLength, op.principalLength, op.batchLength] = texts.slice(4).map((text) => text.length);
  op.kind = Kind[words.kind];
  op.slot = SLOT;
  op.hash = hashOf(isStub ? Buffer.from(key).toString('latin1') : words.name);
  setNumbers(op, words);
  if (words.firing !== undefined) op.setFiring(at[7], texts[7].length, words.keepMs ?? 0);
  return op;
}

function setNumbers(op: Op, words: OpWords): void {
  op.ttlMs = words.ttlMs ?? 0;
  op.argument = words.fencingToken ?? 0;
  if (words.isEarly && words.kind === 'release') op.isEarly = true;
  op.mode = Mode[words.mode ?? 'exclusive'];
  op.limit = words.limit ?? 0;
  op.permits = words.permits ?? 0;
  op.waitMs = words.waitMs ?? 0;
  op.lockDelayMs = words.lockDelayMs ?? 0;
  op.connection = words.connection ?? 0;
  op.attempt = words.attempt ?? 0;
  op.id = words.id ?? 0;
  op.origin = words.origin ?? 0;
  op.setAddress(Buffer.from(words.address ?? '', 'hex'));
  op.receivedAt = words.receivedAt ?? 0;
  op.transitMs = words.transitMs ?? 0;
  for (const flag of words.flags ?? []) {
    const meaning = FLAGS[flag];
    op.flags |= typeof meaning === 'number' ? meaning : meaning.bit;
  }
}
