/** The wanted slots of a process, from `setWantedSlots` at one end to `peerWants` at the other. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { FrameWriter } from '../../../src/cluster/peers/frame.ts';
import { SteppedClock } from '../../api/rig/stepped-clock.ts';
import { KEY, Owner, Pair, SLOTS } from './rig.ts';

const slots = (...all: number[]): Uint16Array => Uint16Array.from(all);

/** The wanted slots of `a`, as the owner knows them. */
const heard = (pair: Pair): number[] => pair.owner.wanted.get('a') ?? [];

describe('the wanted slots', () => {
  test('are sent at the end of the turn, in one frame with the forwards', () => {
    const pair = Pair.up();
    const { sender, owner, cable } = pair;
    const before = cable.sent.length;
    sender.forward(pair.op(1));
    sender.peers.setWantedSlots(slots(3, 9));
    expect(cable.sent.length).toBe(before);
    pair.run();
    expect([heard(pair), owner.taken.length, cable.sent.length]).toEqual([[3, 9], 1, before + 1]);
    sender.peers.setWantedSlots(slots(9));
    pair.run();
    expect(heard(pair)).toEqual([9]);
    sender.peers.setWantedSlots(slots());
    pair.run();
    expect([heard(pair), owner.wantedTold, cable.sent.length]).toEqual([[], 3, before + 3]);
  });

  test('are not sent again while they are the same', () => {
    const pair = Pair.up();
    const { sender, owner, cable } = pair;
    sender.peers.setWantedSlots(slots(3, 9));
    pair.run();
    const before = cable.sent.length;
    sender.peers.setWantedSlots(slots(3, 9));
    pair.run();
    sender.peers.setWantedSlots(slots(4));
    sender.peers.setWantedSlots(slots(3, 9));
    pair.run();
    expect([owner.wantedTold, cable.sent.length]).toEqual([1, before]);
    sender.forward(pair.op(1));
    pair.pass(2_000);
    expect(owner.wantedTold).toBe(1);
  });

  test('are sent to every peer, also to one that joins later', () => {
    const pair = Pair.up();
    const { sender, network } = pair;
    const other = new Owner(
      { derivedKey: new Uint8Array(32), cluster: 'c', process: 'x', key: KEY },
      new SteppedClock(9),
    );
    network.owners.set('127.0.0.1:2', other);
    sender.peers.setWantedSlots(slots(5));
    sender.peers.update([
      { id: 'b', address: '127.0.0.1:7420' },
      { id: 'x', address: '127.0.0.1:2' },
    ]);
    pair.run();
    expect([heard(pair), other.wanted.get('a')]).toEqual([[5], [5]]);
  });

  test('are sent again to a process that was away for a short time', () => {
    const pair = Pair.up();
    const { sender } = pair;
    sender.forward(pair.op(1));
    pair.run();
    sender.peers.update([]);
    sender.peers.setWantedSlots(slots(5));
    pair.run();
    sender.peers.update([{ id: 'b', address: '127.0.0.1:7420' }]);
    pair.run();
    expect([heard(pair), pair.network.cables.length]).toEqual([[5], 1]);
  });

  test('a slow peer gets only the latest ones, when it has caught up', () => {
    const pair = Pair.up();
    const { sender, owner, cable } = pair;
    cable.holdThere = true;
    const large = pair.op(1, { key: 'x'.repeat(512) });
    while (sender.forward(large) === 'taken');
    sender.turn.end();
    const before = cable.sent.length;
    for (let slot = 0; slot < 20; slot++) {
      sender.peers.setWantedSlots(slots(slot));
      sender.turn.end();
    }
    expect(cable.sent.length).toBe(before);
    cable.holdThere = false;
    pair.pass(100);
    expect([heard(pair), owner.wantedTold]).toEqual([[19], 1]);
  });
});

describe('are dropped when their socket closes', () => {
  test('and sent again when the link is up again', () => {
    const pair = Pair.up();
    const { sender, owner } = pair;
    sender.peers.setWantedSlots(slots(3, 9));
    pair.run();
    pair.cable.cut('gone');
    expect(heard(pair)).toEqual([]);
    pair.pass(LIMITS.peerConnectMs);
    expect([pair.state, heard(pair), owner.wantedTold]).toEqual(['up', [3, 9], 3]);
  });

  test('also when the peer was silent for too long', () => {
    const pair = Pair.up();
    pair.sender.peers.setWantedSlots(slots(3));
    pair.run();
    pair.owner.clock.stall(2 * LIMITS.peerSilenceMs + 1);
    pair.owner.sockets[0].sweep(pair.owner.clock.now(), 0);
    expect(heard(pair)).toEqual([]);
  });

  test('nothing is reported for a socket without wanted slots', () => {
    const pair = Pair.up();
    pair.cable.cut('gone');
    pair.pass(LIMITS.peerConnectMs);
    expect([pair.state, pair.owner.wantedTold]).toEqual(['up', 0]);
  });

  test('they are not taken from a frame that is malformed after them', () => {
    const pair = Pair.up();
    const frame = new FrameWriter().seal(0, 0, slots(3));
    pair.owner.sockets[0].message(Uint8Array.from([...frame, 0]).buffer, true);
    pair.run();
    expect([pair.cable.closedWith?.code, pair.owner.wantedTold]).toEqual([1007, 0]);
  });

  test('the end of an older socket does not affect a newer one', async () => {
    const list = fc.uniqueArray(fc.integer({ min: 0, max: SLOTS - 1 }), { maxLength: 4 });
    const step = fc.oneof(
      list.map((all) => slots(...all).sort()),
      fc.constantFrom('turn', 'there', 'back', 'break', 'cut', 'pass'),
    );
    await fc.assert(
      fc.property(fc.array(step, { minLength: 20, maxLength: 60 }), (steps) => {
        const pair = Pair.up();
        const { sender, network } = pair;
        let last = slots();
        for (const step of steps) {
          if (typeof step !== 'string') sender.peers.setWantedSlots((last = step));
          else if (step === 'turn') sender.turn.end();
          else if (step === 'there') pair.cable.there.splice(0, 1)[0]?.arrive();
          else if (step === 'back') pair.cable.back.splice(0, 1)[0]?.arrive();
          else if (step === 'break') breakLink(pair);
          else if (step === 'cut') pair.cable.cut('cut');
          else if (step === 'pass') pair.pass(100);
        }
        pair.pass(10_000);
        expect([pair.state, heard(pair)]).toEqual(['up', [...last]]);
        for (const cable of network.cables.slice(0, -1)) cable.cut('late');
        expect(heard(pair)).toEqual([...last]);
      }),
      { numRuns: 200 },
    );
  });
});

/** The sender closes the link. The owner learns of it later, after all sent messages. */
function breakLink({ sender }: Pair): void {
  const { links } = sender.peers as unknown as {
    links: Map<string, { down(reason: string, now: number): void }>;
  };
  links.get('b')!.down('test', sender.clock.now());
}
