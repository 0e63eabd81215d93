/**
 * The handshake with which two processes authenticate each other before anything
 * is forwarded. Both prove that they know the cluster key, without sending it.
 *
 *   opener                                acceptor
 *     hello     ──────────────────────►     checks version, cluster and its own id
 *               ◄──────────────────────   challenge
 *     proof     ──────────────────────►     checks the proof
 *     checks    ◄──────────────────────   welcome
 *
 *   hello     := 1:u8 version:u16 cluster opener acceptor nonce:32       little-endian
 *   challenge := 2:u8 nonce:32
 *   proof     := 3:u8 mac:32
 *   welcome   := 4:u8 mac:32 now:f64          the acceptor's clock, as in the response to a ping
 *   cluster, opener, acceptor := length:u8 text      ids of the cluster and the two processes
 *
 *   mac := HMAC-SHA-256(key, role version hello's nonce, challenge's nonce, cluster, opener, acceptor
 *                            [certificate])
 *   certificate := length:u8 SHA-256 of the acceptor's certificate, if the link uses TLS
 *
 * Without a cluster key, both sides must have loopback addresses, and use a key that is derived from the
 * shards' secret.
 * The opener authenticates first, because anyone can connect to the acceptor's port.
 *
 * With TLS, each side includes the acceptor's certificate, as it sees it, in its proof. A man in the
 * middle has to present a different certificate to the opener, and so cannot relay the proofs. The
 * certificate therefore needs no shared authority. Without TLS, the link is only as secure as the
 * network between the processes.
 *
 * In every version of the protocol the hello begins with kind and version.
 */
import { Buffer } from 'node:buffer';
import { createHmac, hkdfSync, timingSafeEqual } from 'node:crypto';

/**
 * Incremented whenever the format or the meaning of frames changes. Only processes with the same
 * version connect.
 */
export const PEER_PROTOCOL = 2;

export interface PeerIdentity {
  /** Id of the cluster. */
  readonly cluster: string;
  /** Id of this process. */
  readonly process: string;
  /** The key that all processes of a cluster share. Without it, only loopback addresses are trusted. */
  readonly key: Uint8Array | undefined;
  /** Takes the place of a missing `key`. */
  readonly derivedKey: Uint8Array;
}

/** The secret also keys the HMACs of tokens, whose input clients choose. So HKDF keeps this key apart from them. */
export function derivedKeyOf(secret: string): Uint8Array {
  return new Uint8Array(hkdfSync('sha256', Buffer.from(secret, 'hex'), 'holdfast', 'peer key', MAC_BYTES));
}

function keyOf({ key, derivedKey }: PeerIdentity): Uint8Array {
  return key ?? derivedKey;
}

/** Fills `bytes` with cryptographically secure random values. */
export type RandomBytes = (bytes: Uint8Array) => void;

/**
 * What to do after a message of the handshake:
 *
 * - send: send this message and wait for the next one
 * - done: both sides are authenticated; send `send` first, if there is one
 * - rejected: close the link; `reason` is one line
 */
export type Step =
  | { readonly kind: 'send'; readonly send: Uint8Array }
  | { readonly kind: 'done'; readonly send: Uint8Array | undefined }
  | { readonly kind: 'rejected'; readonly reason: string };

/** The reason for rejecting a link that is meant for another process. Openers compare it, so it can't change. */
const ADDRESS_REUSED = 'another process uses this address now';

/** Whether a link was closed because another process of the same cluster has the peer's address. */
export function isAddressReused(closeReason: string): boolean {
  return closeReason.endsWith(ADDRESS_REUSED);
}

/**
 * If a link failed because the settings or versions of the two processes don't match, returns how they differ.
 * The result never quotes `closeReason`, which may come from a stranger.
 */
export function mismatchOf(closeReason: string): string | undefined {
  if (closeReason.includes(KEYS_DIFFER_OR_PROXY)) return KEYS_DIFFER_OR_PROXY;
  if (closeReason.includes(KEYS_DIFFER)) return KEYS_DIFFER;
  if (closeReason.includes('without a cluster key')) return 'a process has no cluster key';
  if (closeReason.includes('of the peer protocol')) return 'the versions of the peer protocol differ';
  return undefined;
}

const HELLO = 1;
const CHALLENGE = 2;
const PROOF = 3;
const WELCOME = 4;

const NONCE_BYTES = 32;
const MAC_BYTES = 32;
const TEXT_BYTES_MAX = 255;

const UNEXPECTED: Step = { kind: 'rejected', reason: 'unexpected message during the handshake' };
const KEYS_DIFFER = 'the cluster keys differ';
const KEYS_DIFFER_OR_PROXY = `${KEYS_DIFFER}, or a proxy between the two processes terminates TLS`;
const WRONG_KEY: Step = { kind: 'rejected', reason: KEYS_DIFFER };
const WRONG_KEY_OR_CERTIFICATE: Step = { kind: 'rejected', reason: KEYS_DIFFER_OR_PROXY };

interface Parties {
  readonly cluster: string;
  readonly opener: string;
  readonly acceptor: string;
  readonly openerNonce: Uint8Array;
  readonly acceptorNonce: Uint8Array;
  /** SHA-256 of the acceptor's certificate; undefined without TLS. */
  readonly certificate: Uint8Array | undefined;
}

/** The side that opened the link. */
export class Opener {
  /** The acceptor's clock when it wrote its welcome. */
  acceptorNow = 0;
  private readonly identity: PeerIdentity;
  private readonly key: Uint8Array;
  private readonly acceptor: string;
  private readonly nonce = new Uint8Array(NONCE_BYTES);
  private certificate: Uint8Array | undefined;
  private parties: Parties | undefined;

  /** @param acceptor id of the process to connect to */
  constructor(identity: PeerIdentity, acceptor: string, random: RandomBytes) {
    this.identity = identity;
    this.key = keyOf(identity);
    this.acceptor = acceptor;
    random(this.nonce);
  }

  /** @param certificate SHA-256 of the certificate that the acceptor presented; undefined without TLS */
  hello(certificate?: Uint8Array): Uint8Array {
    this.certificate = certificate;
    const { cluster, process } = this.identity;
    const version = Buffer.alloc(2);
    version.writeUInt16LE(PEER_PROTOCOL);
    const ids = [cluster, process, this.acceptor].map(lengthPrefixed);
    return Buffer.concat([Uint8Array.of(HELLO), version, ...ids, this.nonce]);
  }

  message(bytes: Uint8Array): Step {
    if (this.parties === undefined) return this.onChallenge(bytes);
    if (bytes[0] !== WELCOME || bytes.length !== 1 + MAC_BYTES + 8) return UNEXPECTED;
    if (!sameMac(bytes, this.key, 'acceptor', this.parties)) return wrongProof(this.parties);
    this.acceptorNow = new DataView(bytes.buffer, bytes.byteOffset).getFloat64(1 + MAC_BYTES, true);
    return Number.isFinite(this.acceptorNow) ? { kind: 'done', send: undefined } : UNEXPECTED;
  }

  private onChallenge(bytes: Uint8Array): Step {
    if (bytes[0] !== CHALLENGE || bytes.length !== 1 + NONCE_BYTES) return UNEXPECTED;
    const { cluster, process } = this.identity;
    const parties = {
      cluster,
      opener: process,
      acceptor: this.acceptor,
      openerNonce: this.nonce,
      acceptorNonce: Uint8Array.from(bytes.subarray(1)),
      certificate: this.certificate,
    };
    this.parties = parties;
    return { kind: 'send', send: Buffer.concat([Uint8Array.of(PROOF), macOf(this.key, 'opener', parties)]) };
  }
}

/** The side that accepted the link. */
export class Acceptor {
  /** Id of the process that opened the link. Not authenticated until the handshake is done. */
  opener = '';
  private readonly identity: PeerIdentity;
  private readonly certificate: Uint8Array | undefined;
  private readonly nonce = new Uint8Array(NONCE_BYTES);
  private parties: Parties | undefined;

  /** @param certificate SHA-256 of this process's certificate; undefined without TLS */
  constructor(identity: PeerIdentity, random: RandomBytes, certificate?: Uint8Array) {
    this.identity = identity;
    this.certificate = certificate;
    random(this.nonce);
  }

  /** @param now the time on this process's clock */
  message(bytes: Uint8Array, now: number): Step {
    const { parties } = this;
    if (parties === undefined) return this.onHello(bytes);
    if (bytes[0] !== PROOF || bytes.length !== 1 + MAC_BYTES) return UNEXPECTED;
    const key = keyOf(this.identity);
    if (!sameMac(bytes, key, 'opener', parties)) return wrongProof(parties);
    const clock = Buffer.alloc(8);
    clock.writeDoubleLE(now);
    const send = Buffer.concat([Uint8Array.of(WELCOME), macOf(key, 'acceptor', parties), clock]);
    return { kind: 'done', send };
  }

  private onHello(bytes: Uint8Array): Step {
    const hello = Buffer.from(bytes);
    if (hello[0] !== HELLO || hello.length < 3) return UNEXPECTED;
    const version = hello.readUInt16LE(1);
    if (version !== PEER_PROTOCOL) {
      return {
        kind: 'rejected',
        reason: `it has version ${version} of the peer protocol, this process has version ${PEER_PROTOCOL}`,
      };
    }
    const ids: string[] = [];
    let at = 3;
    for (let i = 0; i < 3; i++) {
      if (at + 1 > hello.length) return UNEXPECTED;
      const end = at + 1 + hello[at];
      ids.push(hello.toString('utf8', at + 1, end));
      at = end;
    }
    if (at + NONCE_BYTES !== hello.length) return UNEXPECTED;
    const [cluster, opener, acceptor] = ids;
    if (cluster !== this.identity.cluster)
      return { kind: 'rejected', reason: 'it belongs to another cluster' };
    if (acceptor !== this.identity.process) {
      return { kind: 'rejected', reason: ADDRESS_REUSED };
    }
    if (opener === acceptor) return { kind: 'rejected', reason: 'a process does not connect to itself' };
    this.opener = opener;
    this.parties = {
      cluster,
      opener,
      acceptor,
      openerNonce: hello.subarray(at),
      acceptorNonce: this.nonce,
      certificate: this.certificate,
    };
    return { kind: 'send', send: Buffer.concat([Uint8Array.of(CHALLENGE), this.nonce]) };
  }
}

function wrongProof({ certificate }: Parties): Step {
  return certificate === undefined ? WRONG_KEY : WRONG_KEY_OR_CERTIFICATE;
}

/**
 * All parts have a fixed length or begin with their length, so that different parts never give the same
 * bytes.
 */
function macOf(key: Uint8Array, role: 'opener' | 'acceptor', parties: Parties): Buffer {
  const mac = createHmac('sha256', key);
  mac.update(lengthPrefixed(`holdfast peer ${PEER_PROTOCOL} ${role}`));
  mac.update(parties.openerNonce).update(parties.acceptorNonce);
  for (const text of [parties.cluster, parties.opener, parties.acceptor]) mac.update(lengthPrefixed(text));
  const { certificate } = parties;
  if (certificate !== undefined) mac.update(Uint8Array.of(certificate.length)).update(certificate);
  return mac.digest();
}

function sameMac(
  message: Uint8Array,
  key: Uint8Array,
  role: 'opener' | 'acceptor',
  parties: Parties,
): boolean {
  return timingSafeEqual(message.subarray(1, 1 + MAC_BYTES), macOf(key, role, parties));
}

function lengthPrefixed(text: string): Buffer {
  const bytes = Buffer.from(text);
  if (bytes.length > TEXT_BYTES_MAX) throw new RangeError(`an id of ${bytes.length} bytes`);
  return Buffer.concat([Uint8Array.of(bytes.length), bytes]);
}
