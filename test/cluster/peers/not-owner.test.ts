import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { OpFlag } from '../../../src/platform/op.ts';
import type { Cable } from './network.ts';
import { MADE, Pair, type Taken } from './rig.ts';

const UNKNOWN = CODES.outcome_unknown.wire;
const SLOT = 5;

const keysOf = (list: readonly { key: string }[]): string[] => list.map(({ key }) => key);

const STEPS = ['send', 'send', 'send', 'turn', 'there', 'back', 'flip', 'rejectNotOwner', 'take'] as const;

/**
 * Requests on one slot while its owner loses it and gets it back. Both processes have a model of
 * cluster/routing/routing.ts.
 */
class Race {
  sent = 0;
  private readonly pair = Pair.up();
  private readonly effects: number[] = [];
  /** The sender's ops that are not in flight, in order. The first `back` of them were rejected. */
  private readonly waiting: number[] = [];
  private back = 0;
  private underWay = 0;
  /** The ops that the owner has accepted and not completed. */
  private readonly undecided: Taken[] = [];
  /** The ops that the owner rejected, waiting for older ones that a worker has yet to send back. */
  private owns: 'yes' | 'losing' | 'no' = 'yes';

  constructor() {
    const { sender, owner } = this.pair;
    sender.react = () => this.react();
    owner.accept = () => this.owns !== 'no';
  }

  step(what: (typeof STEPS)[number]): void {
    const { sender, owner, cable } = this.pair;
    if (what === 'send') {
      this.waiting.push(this.sent++);
      this.route();
    } else if (what === 'turn') {
      sender.turn.end();
      owner.turn.end();
    } else if (what === 'there') this.arrive(cable.there);
    else if (what === 'back') this.arrive(cable.back);
    else if (what === 'flip' && this.owns !== 'losing') this.owns = this.owns === 'yes' ? 'losing' : 'yes';
    else if (what === 'take' && this.owns === 'yes') this.take();
    else if (what === 'rejectNotOwner' && this.owns === 'losing') this.rejectNotOwner();
  }

  /** Delivers and decides everything; returns the ops that took effect, in order. */
  end(): readonly number[] {
    if (this.owns === 'losing') this.rejectNotOwner();
    this.owns = 'yes';
    for (let i = 0; i < 40; i++) {
      this.pair.run();
      this.undecided.push(...this.pair.owner.taken.splice(0));
      this.take();
    }
    return this.effects;
  }

  private arrive(line: Cable['there']): void {
    line.shift()?.arrive();
    this.undecided.push(...this.pair.owner.taken.splice(0));
  }

  private take(): void {
    for (const one of this.undecided.splice(0)) {
      this.effects.push(Number(one.key.slice(1)));
      this.pair.owner.respond(one.socket, [one.id]);
    }
  }

  private rejectNotOwner(): void {
    for (const one of this.undecided.splice(0)) this.pair.owner.rejectNotOwner(one);
    this.owns = 'no';
  }

  /** After a rejection, sends nothing until all ops in flight have been returned or completed. */
  private react(): void {
    const { sender } = this.pair;
    for (const { id } of sender.returned.splice(0)) {
      this.waiting.splice(this.back++, 0, id);
      this.underWay--;
    }
    this.underWay -= sender.done.splice(0).length;
    if (this.underWay > 0) return;
    this.back = 0;
    this.route();
  }

  private route(): void {
    if (this.back > 0) return;
    for (const id of this.waiting.splice(0)) {
      this.pair.sender.forward(this.pair.op(id, { slot: SLOT }));
      this.underWay++;
    }
  }
}

describe('not_owner', () => {
  test('returns the op unchanged', () => {
    const pair = Pair.up();
    const { sender, owner } = pair;
    owner.accept = () => false;
    const receivedAt = sender.clock.now() - 33.25;
    sender.forward(
      pair.op(8, { slot: 9, connection: 44, receivedAt, flags: MADE | OpFlag.full, token: 'x'.repeat(16) }),
    );
    pair.run();
    expect(sender.returned).toEqual([
      { id: 8, connection: 44, receivedAt, slot: 9, key: 'k8', flags: MADE | OpFlag.full },
    ]);
    expect([sender.told, sender.done]).toEqual([[], []]);
    expect(owner.context.connections.open).toBe(0);
  });

  test('rejects all ops of the slot that were sent before the sender knew of the rejection', () => {
    const pair = Pair.up();
    const { sender, owner } = pair;
    owner.accept = () => false;
    sender.forward(pair.op(1, { slot: 5 }));
    sender.turn.end();
    for (const message of pair.cable.there.splice(0)) message.arrive();
    // The owner could take them now, but the rejected op is still on its way back.
    owner.accept = () => true;
    sender.forward(pair.op(2, { slot: 5 }));
    sender.forward(pair.op(3, { slot: 6 }));
    pair.run();
    expect(keysOf(sender.returned)).toEqual(['k1', 'k2']);
    expect(sender.sequences).toEqual([0, 1]);
    expect(keysOf(owner.taken)).toEqual(['k3']);
    sender.forward(pair.op(4, { slot: 5 }));
    pair.run();
    expect(keysOf(owner.taken)).toEqual(['k3', 'k4']);
  });

  test('sends the open frame with the earlier number of known rejections', () => {
    const pair = Pair.up();
    const { sender, owner } = pair;
    sender.forward(pair.op(1, { slot: 5 }));
    pair.run();
    owner.rejectNotOwner(owner.taken[0]);
    owner.turn.end();
    sender.forward(pair.op(2, { slot: 5 }));
    for (const message of pair.cable.back.splice(0)) message.arrive();
    pair.run();
    expect(keysOf(sender.returned)).toEqual(['k1', 'k2']);
  });

  test('requests on one slot take effect in the order in which they were sent, whatever is rejected', async () => {
    const step = fc.constantFrom(...STEPS);
    await fc.assert(
      fc.property(fc.array(step, { minLength: 40, maxLength: 150 }), (steps) => {
        const race = new Race();
        for (const one of steps) race.step(one);
        expect(race.end()).toEqual(Array.from({ length: race.sent }, (_, i) => i));
      }),
      { numRuns: 400 },
    );
  });

  test('a new link begins with no known rejections', () => {
    const pair = Pair.up();
    const { sender, owner } = pair;
    owner.accept = () => false;
    sender.forward(pair.op(1, { slot: 5 }));
    pair.run();
    expect(keysOf(sender.returned)).toEqual(['k1']);
    pair.cable.cut('gone');
    pair.pass(LIMITS.peerConnectMs);
    owner.accept = () => true;
    sender.forward(pair.op(2, { slot: 5 }));
    pair.run();
    expect([keysOf(owner.taken), pair.cable.closedWith]).toEqual([['k2'], undefined]);
  });

  test('breaks the link if it contains another forward', () => {
    const pair = Pair.up();
    pair.sender.forward(pair.op(1, { slot: 5 }));
    pair.run();
    pair.owner.rejectNotOwner({ ...pair.owner.taken[0], slot: 6 });
    pair.run();
    expect(pair.sender.returned).toEqual([]);
    expect(pair.sender.told).toMatchObject([{ id: 1, code: UNKNOWN }]);
    expect(pair.sender.logged).toEqual([
      'not connected to a peer: a rejection that does not match its forward',
    ]);
  });
});
