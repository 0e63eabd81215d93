/**
 * The format of API keys, and the keys file, which defines each key's rights.
 *
 *   key := "hf_" id "_" secret      id: 4–32 of a–z 0–9, secret: 32 random bytes in base64url
 *
 * The file stores the SHA-256 of the whole key, not the key. A slow hash is not
 * needed: it protects secrets that can be guessed, and 256 random bits can't be
 * guessed. No message shows any part of a key or its hash.
 */
import { hash as digest, randomBytes, randomInt } from 'node:crypto';
import * as z from 'zod';
import { LIMITS } from '../../limits.ts';
import { type Allowances, allowanceSchema, allowancesOf } from './allowances.ts';
import { ConfigError, shown } from '../error.ts';
import { type Issuer, issuerSchema, openIssuers } from './issuers.ts';
import { type Right, rights } from './rights.ts';
import { strict } from '../schema.ts';
import { configErrorOf, readYaml } from '../yaml.ts';

export const DEFAULT_NAMESPACE = 'default';

export interface KeyEntry {
  readonly id: string;
  /** SHA-256 of the whole key. */
  readonly hash: Uint8Array;
  readonly principal: string;
  readonly namespace: string;
  /** Lock names must begin with one of these. undefined: all names of the namespace. */
  readonly prefixes: readonly string[] | undefined;
  readonly rights: readonly Right[];
  readonly created: string | undefined;
  /**
   * `expires` is the string from the file, and `expiresAt` is that time in ms since the epoch. The key is
   * invalid from then on.
   */
  readonly expires: string | undefined;
  readonly expiresAt: number;
  readonly comment: string | undefined;
}

/** An entry as written in the file. */
export type KeyInput = z.input<typeof keySchema>;

const WHAT = 'the keys file';
const ID_ALPHABET = 'abcdefghijkmnpqrstuvwxyz23456789';
const ID_CHARACTERS = 10;
const SECRET_BYTES = 32;
const HASH_BYTES = 32;
const KEY = /^hf_([a-z0-9]{4,32})_[\w-]{43}$/;

const ID = 'an id of 4–32 characters a–z and 0–9';
const HASH = 'sha256: and 64 hex digits, as holdfast keys create writes it';
const PREFIXES = `a list of 1–${LIMITS.keyPrefixesMax} prefixes, or none for all names`;
const TIME = 'a time such as 2027-01-31 or 2027-01-31T12:00:00Z';
const KEYS = `a list of at most ${LIMITS.keysMax} keys`;
const ALLOWANCES = `a list of at most ${LIMITS.keysMax} principals and namespaces with their limits`;
const ISSUERS = `a list of at most ${LIMITS.issuersMax} issuers`;

/** A string without control characters or lone surrogates, so that it can be part of a lock key. */
function words(what: string, bytesMax: number): z.ZodString {
  const allowed = `${what} of 1–${bytesMax} bytes without control characters`;
  return z
    .string(allowed)
    .regex(/^[^\p{Cc}\p{Cs}]+$/u, allowed)
    .refine((value) => Buffer.byteLength(value) <= bytesMax, allowed);
}

/** Also accepts what date(1) and databases print: a space for the `T`, and an offset without a colon. */
const time = z.preprocess(
  (value) =>
    typeof value === 'string' ? value.replace(' ', 'T').replace(/(T.*[+-]\d\d)(\d\d)$/, '$1:$2') : value,
  z.union([z.iso.date(TIME), z.iso.datetime({ offset: true, error: TIME })], TIME),
);

export const keyId = z.string(ID).regex(/^[a-z0-9]{4,32}$/, ID);

const keyShape = {
  id: keyId,
  hash: z.string(HASH).regex(/^sha256:[0-9a-f]{64}$/, HASH),
  principal: words('a name', LIMITS.principalBytesMax),
  namespace: words('a name', LIMITS.namespaceBytesMax).default(DEFAULT_NAMESPACE),
  prefixes: z
    .array(words('a prefix', LIMITS.nameBytesMax), PREFIXES)
    .min(1, PREFIXES)
    .max(LIMITS.keyPrefixesMax, PREFIXES)
    .optional(),
  rights,
  created: time.optional(),
  expires: time.optional(),
  comment: z.string('a string').max(1_024, 'a string of at most 1024 characters').optional(),
};

export const keySchema = strict(keyShape);
const fileSchema = strict({
  keys: z.array(keySchema, KEYS).max(LIMITS.keysMax, KEYS),
  issuers: z.array(issuerSchema, ISSUERS).max(LIMITS.issuersMax, ISSUERS).default([]),
  limits: z.array(allowanceSchema, ALLOWANCES).max(LIMITS.keysMax, ALLOWANCES).default([]),
});

/** Who may call the service. */
export interface Callers {
  readonly keys: readonly KeyEntry[];
  readonly issuers: readonly Issuer[];
  readonly allowances: Allowances;
}

/**
 * Reads and checks a keys file.
 *
 * @throws ConfigError with one line: file, setting, value, what is allowed
 */
export function readKeysFile(path: string): Callers {
  return checkKeysFile(readYaml(path, WHAT), path);
}

/**
 * @param content the file as plain values
 * @param path the name of the file in messages
 * @throws ConfigError
 */
export function checkKeysFile(content: unknown, path: string): Callers {
  const parsed = fileSchema.safeParse(content);
  if (!parsed.success) throw configErrorOf(parsed.error, path, withoutHashes(content));
  const ids = new Set<string>();
  const keys = parsed.data.keys.map((key, i) => {
    if (ids.has(key.id)) {
      throw new ConfigError(
        `${path}: keys[${i}].id is ${shown(key.id)}; allowed: an id that no other key has`,
      );
    }
    ids.add(key.id);
    return entryOf(key);
  });
  const { issuers, limits } = parsed.data;
  return { keys, issuers: openIssuers(issuers, path), allowances: allowancesOf(limits, path) };
}

export function entryOf(key: z.output<typeof keySchema>): KeyEntry {
  return {
    id: key.id,
    hash: Buffer.from(key.hash.slice('sha256:'.length), 'hex'),
    principal: key.principal,
    namespace: key.namespace,
    prefixes: key.prefixes,
    rights: key.rights,
    created: key.created,
    expires: key.expires,
    expiresAt: key.expires === undefined ? Infinity : Date.parse(key.expires),
    comment: key.comment,
  };
}

/** Hides the hashes, because somebody may have pasted a key into that field. */
function withoutHashes(content: unknown): unknown {
  const { keys } = (content ?? {}) as { keys?: unknown };
  if (!Array.isArray(keys)) return content;
  const hidden = keys.map((key: unknown) => {
    const isObject = typeof key === 'object' && key !== null && 'hash' in key;
    return isObject ? { ...key, hash: '***' } : key;
  });
  return { ...(content as object), keys: hidden };
}

/** Returns the id part of a key, or undefined if the string is not a key. */
export function idOfKey(key: string): string | undefined {
  return KEY.exec(key)?.[1];
}

export function hashOfKey(key: string): Uint8Array {
  return digest('sha256', key, 'buffer');
}

/** Makes a new key. Only `hash` is stored; the key itself is shown once. */
export function makeKey(): { key: string; id: string; hash: string } {
  const id = Array.from({ length: ID_CHARACTERS }, () => ID_ALPHABET[randomInt(ID_ALPHABET.length)]).join('');
  const key = `hf_${id}_${randomBytes(SECRET_BYTES).toString('base64url')}`;
  return { key, id, hash: `sha256:${Buffer.from(hashOfKey(key)).toString('hex')}` };
}

/**
 * No key has this hash. It is compared when an id is unknown, so that the check
 * takes as long as for a known id.
 */
export const NO_HASH: Uint8Array = new Uint8Array(HASH_BYTES);
