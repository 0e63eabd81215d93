/**
 * A snapshot of the heads of all slots' chains, signed by the cluster. A chain that was truncated at either
 * end still looks intact, so only a signed head reveals the loss.
 *
 *   {"version":1,"cluster":…,"time":…,"heads":[[slot, number, place, hash], …],"key":…,"signature":…}
 *
 * The signature (Ed25519, base64url) covers the text before `,"signature"`.
 */
import { createPrivateKey, createPublicKey, hkdfSync, type KeyObject, sign, verify } from 'node:crypto';
import * as z from 'zod';
import type { ChainIdentity } from './chain.ts';
import type { Head } from './heads.ts';

export const HEADS_TOPIC = 'holdfast.heads';

/** The DER prefixes of a 32-byte private key in PKCS #8, and of a public key in SPKI. */
const PRIVATE = Buffer.from('302e020100300506032b657004220420', 'hex');
const PUBLIC = Buffer.from('302a300506032b6570032100', 'hex');
const SEED_BYTES = 32;
const SIGNATURE = ',"signature":"';

const schema = z.object({
  version: z.literal(1),
  cluster: z.string(),
  time: z.iso.datetime({ precision: 3 }),
  heads: z.array(z.tuple([z.int(), z.int(), z.int(), z.string()])),
  key: z.string(),
});

/** The last event of a slot. */
export interface SignedHead {
  readonly number: number;
  readonly place: number;
  readonly hash: string;
}

export interface SignedHeads {
  readonly cluster: string;
  readonly time: string;
  /** The signer's public key. */
  readonly key: string;
  /** By slot. */
  readonly heads: ReadonlyMap<number, SignedHead>;
}

/** Every process derives the same key from the cluster's secret. */
function privateKeyOf({ secret }: ChainIdentity): KeyObject {
  const seed = Buffer.from(hkdfSync('sha256', secret, '', 'holdfast audit heads', SEED_BYTES));
  return createPrivateKey({ key: Buffer.concat([PRIVATE, seed]), format: 'der', type: 'pkcs8' });
}

/** Returns what `holdfast audit verify` takes as `--key`. */
export function publicKeyOf(identity: ChainIdentity): string {
  return encodePublicKey(privateKeyOf(identity));
}

export function signHeads(identity: ChainIdentity, heads: ReadonlyMap<number, Head>, wallMs: number): string {
  const { cluster } = identity;
  const key = privateKeyOf(identity);
  const rows = [...heads].flatMap(([slot, { number, ordinal, hash }]) =>
    hash === undefined ? [] : [[slot, number, ordinal, hash]],
  );
  const time = new Date(wallMs).toISOString();
  const body = JSON.stringify({ version: 1, cluster, time, heads: rows, key: encodePublicKey(key) });
  const signed = body.slice(0, -1);
  return `${signed}${SIGNATURE}${sign(null, Buffer.from(signed), key).toString('base64url')}"}`;
}

/** @throws Error if the message is malformed or its signature is invalid */
export function readSignedHeads(text: string): SignedHeads {
  const end = text.lastIndexOf(SIGNATURE);
  const signed = text.slice(0, Math.max(0, end));
  const { cluster, time, key, heads } = schema.parse(JSON.parse(text));
  const der = Buffer.concat([PUBLIC, Buffer.from(key, 'base64url')]);
  const signature = Buffer.from(text.slice(end + SIGNATURE.length, -2), 'base64url');
  if (
    !verify(null, Buffer.from(signed), createPublicKey({ key: der, format: 'der', type: 'spki' }), signature)
  )
    throw new Error('the signature is wrong');
  const bySlot = heads.map(([slot, number, place, hash]) => [slot, { number, place, hash }] as const);
  return { cluster, time, key, heads: new Map(bySlot) };
}

function encodePublicKey(key: KeyObject): string {
  const der = createPublicKey(key).export({ format: 'der', type: 'spki' });
  return der.subarray(PUBLIC.length).toString('base64url');
}
