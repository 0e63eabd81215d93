import { Buffer } from 'node:buffer';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  Acceptor,
  derivedKeyOf,
  Opener,
  type PeerIdentity,
  type Step,
} from '../../../src/cluster/peers/handshake.ts';
import { KEY, testRandom } from './rig.ts';

const A: PeerIdentity = { derivedKey: new Uint8Array(32), cluster: 'c', process: 'a', key: KEY };
const B: PeerIdentity = { derivedKey: new Uint8Array(32), cluster: 'c', process: 'b', key: KEY };

function sent(step: Step): Uint8Array {
  if (step.kind === 'rejected' || step.send === undefined)
    throw new Error(`nothing was sent: ${JSON.stringify(step)}`);
  return step.send;
}

/** Returns all four messages, or the reason of the rejection. */
function shake(
  a: PeerIdentity,
  b: PeerIdentity,
  meant = b.process,
  certificates: { seen?: Uint8Array; own?: Uint8Array } = {},
): string | Uint8Array[] {
  const opener = new Opener(a, meant, testRandom);
  const acceptor = new Acceptor(b, testRandom, certificates.own);
  const messages = [opener.hello(certificates.seen)];
  for (let toAcceptor = true; ; toAcceptor = !toAcceptor) {
    const message = messages[messages.length - 1];
    const step = toAcceptor ? acceptor.message(message, 77.5) : opener.message(message);
    if (step.kind === 'rejected') return step.reason;
    if (step.send === undefined) {
      expect(acceptor.opener).toBe(a.process);
      expect(opener.acceptorNow).toBe(77.5);
      return messages;
    }
    messages.push(step.send);
  }
}

describe('the handshake', () => {
  test('succeeds with the same key, or with none', () => {
    expect(shake(A, B)).toHaveLength(4);
    expect(shake({ ...A, key: undefined }, { ...B, key: undefined })).toHaveLength(4);
  });

  test.each<[string, Partial<PeerIdentity>, Partial<PeerIdentity>, string, RegExp]>([
    ['another key', {}, { key: Buffer.from('the secret of another') }, 'b', /the cluster keys differ/],
    ['no key here', { key: undefined }, {}, 'b', /the cluster keys differ/],
    ['no key there', {}, { key: undefined }, 'b', /the cluster keys differ/],
    ['another cluster', { cluster: 'd' }, {}, 'b', /another cluster$/],
    ['another process than was meant', {}, {}, 'x', /another process/],
    ['this process itself', { process: 'b' }, {}, 'b', /itself/],
  ])('is rejected with %s', (_, a, b, meant, reason) => {
    expect(shake({ ...A, ...a }, { ...B, ...b }, meant)).toMatch(reason);
  });

  test('without a cluster key needs the secret of the shards', () => {
    const member = { key: undefined, derivedKey: derivedKeyOf('ab') };
    const isWelcome = (a: Partial<PeerIdentity>, b: Partial<PeerIdentity>): boolean =>
      Array.isArray(shake({ ...A, ...a }, { ...B, ...b }));
    const strangers = [new Uint8Array(0), derivedKeyOf('cd')].map((derivedKey) => ({
      ...member,
      derivedKey,
    }));
    expect([member, ...strangers].map((opener) => isWelcome(opener, member))).toEqual([true, false, false]);
    expect(isWelcome(member, { ...member, key: KEY })).toBe(false);
  });

  test('over TLS is rejected if the opener saw another certificate than the acceptor has', () => {
    const own = Buffer.alloc(32, 1);
    expect(shake(A, B, 'b', { seen: own, own })).toHaveLength(4);
    for (const certificates of [{ seen: Buffer.alloc(32, 2), own }, { own }, { seen: own }]) {
      expect(shake(A, B, 'b', certificates)).toMatch(/the cluster keys differ/);
    }
    expect(shake(A, B, 'b', { seen: Buffer.alloc(32, 2), own })).toMatch(/a proxy between the two processes/);
  });

  test('is rejected with another version of the protocol, by its number', () => {
    const hello = Buffer.from(new Opener(A, 'b', testRandom).hello());
    hello.writeUInt16LE(9, 1);
    expect(new Acceptor(B, testRandom).message(hello, 0)).toEqual({
      kind: 'rejected',
      reason: 'it has version 9 of the peer protocol, this process has version 2',
    });
    // A later version may have other fields after the number.
    expect(new Acceptor(B, testRandom).message(hello.subarray(0, 3), 0)).toMatchObject({ kind: 'rejected' });
  });

  test('no message contains the key', () => {
    for (const message of shake(A, B)) expect(Buffer.from(message as Uint8Array).includes(KEY)).toBe(false);
  });
});

describe('a process without the key', () => {
  test('cannot open a link by replaying messages of another handshake', () => {
    const [hello, , proof] = shake(A, B) as Uint8Array[];
    const acceptor = new Acceptor(B, testRandom);
    expect(acceptor.message(hello, 0).kind).toBe('send');
    expect(acceptor.message(proof, 0)).toMatchObject({
      kind: 'rejected',
      reason: 'the cluster keys differ',
    });
  });

  test('cannot accept a link by replaying messages of another handshake', () => {
    const [, challenge, , welcome] = shake(A, B) as Uint8Array[];
    const opener = new Opener(A, 'b', testRandom);
    opener.hello();
    expect(opener.message(challenge).kind).toBe('send');
    expect(opener.message(welcome)).toMatchObject({ kind: 'rejected', reason: 'the cluster keys differ' });
  });

  test('cannot accept with the opener’s proof, nor open with the acceptor’s welcome', () => {
    const opener = new Opener(A, 'b', testRandom);
    opener.hello();
    const proof = Buffer.from(sent(opener.message(Buffer.concat([Uint8Array.of(2), new Uint8Array(32)]))));
    const reflected = Buffer.concat([Uint8Array.of(4), proof.subarray(1), new Uint8Array(8)]);
    expect(opener.message(reflected).kind).toBe('rejected');
  });

  test('gets no proof from an acceptor before it has proved itself', () => {
    const acceptor = new Acceptor(B, testRandom);
    const challenge = sent(acceptor.message(new Opener(A, 'b', testRandom).hello(), 0));
    expect(challenge).toHaveLength(33);
    expect(acceptor.message(Buffer.concat([Uint8Array.of(3), new Uint8Array(32)]), 0).kind).toBe('rejected');
  });
});

test('every message that was cut, lengthened or flipped is rejected', async () => {
  const steps = [0, 1, 2, 3] as const;
  await fc.assert(
    fc.property(
      fc.constantFrom(...steps),
      fc.nat(2_000),
      fc.integer({ min: -1, max: 3 }),
      (which, at, how) => {
        const opener = new Opener(A, 'b', testRandom);
        const acceptor = new Acceptor(B, testRandom);
        let message = opener.hello();
        let step: Step = { kind: 'done', send: undefined };
        for (const turn of steps) {
          if (turn === which) message = spoil(message, at, how);
          step = turn % 2 === 0 ? acceptor.message(message, 77.5) : opener.message(message);
          if (step.kind === 'rejected' || step.send === undefined) break;
          message = step.send;
        }
        // The proof doesn't cover the clock at the end of the welcome.
        const inClock = which === 3 && how >= 0 && (at >> 3) % 41 >= 33;
        if (!inClock) expect(step.kind).toBe('rejected');
      },
    ),
    { numRuns: 3_000 },
  );
});

/** how: −1 cuts the message, 0–2 flips a bit, 3 adds a byte. */
function spoil(message: Uint8Array, at: number, how: number): Uint8Array {
  if (how === -1) return message.subarray(0, at % message.length);
  if (how === 3) return Buffer.concat([message, Uint8Array.of(0)]);
  const spoilt = Uint8Array.from(message);
  spoilt[(at >> 3) % message.length] ^= 1 << (at & 7);
  return spoilt;
}
