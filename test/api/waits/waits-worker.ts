/**
 * The worker side of one wait, with changing owners and a connection that breaks now and
 * then. It keeps the true state, which the responses to the client must not contradict.
 */
import { Kind, KindFlag } from '../../../src/platform/op.ts';
import type { Sent, StandingRig } from './waits-rig.ts';

type State = 'none' | 'waiting' | 'held';

export class TruthWorker {
  state: State = 'none';
  /** The op that is attached to the wait, or undefined if its front has not resent it. */
  private attached: Sent | undefined;
  private isSilent = false;
  private readonly rig: StandingRig;
  private arrived = 0;
  /** Responses that were sent but have not arrived. */
  private back: (() => void)[] = [];
  /** Ops without a final response. */
  private open: Sent[] = [];

  constructor(rig: StandingRig) {
    this.rig = rig;
  }

  /** Delivers the next op. `isFree`: nobody else has the lock. */
  arrive(isFree: boolean): void {
    const op = this.rig.sent[this.arrived];
    if (op === undefined) return;
    this.arrived++;
    this.open.push(op);
    if (op.kind === Kind.acquire) this.acquire(op, isFree);
    else if (op.kind === Kind.cancel) this.cancel(op);
    else this.release(op);
  }

  /** Delivers a response. */
  deliver(): void {
    this.back.shift()?.();
  }

  /** The lock becomes free. */
  free(): void {
    const { attached } = this;
    if (this.state !== 'waiting' || attached === undefined || this.isSilent) return;
    this.state = 'held';
    this.respond(attached, () => this.rig.grants(attached));
    this.attached = undefined;
  }

  timeOut(): void {
    const { attached } = this;
    if (this.state !== 'waiting' || attached === undefined) return;
    if (this.rig.clock.now() < attached.receivedAt + attached.waitMs) return;
    this.state = 'none';
    this.respond(attached, () => this.rig.fails(attached, 'wait_timeout'));
    this.attached = undefined;
  }

  /** Moves the slot to another owner, which keeps the queue position. */
  move(): void {
    const { attached } = this;
    if (attached !== undefined) this.respond(attached, () => this.rig.fails(attached, 'moving'));
    this.attached = undefined;
  }

  /** Removes the queue position of a front that does not come back. */
  giveUp(): void {
    if (this.state === 'waiting' && this.attached === undefined) this.state = 'none';
  }

  /** Rejects the op because the slot has no owner. */
  reject(code: 'moving' | 'shard_unavailable'): void {
    const op = this.rig.sent[this.arrived];
    if (op === undefined) return;
    this.arrived++;
    this.back.push(() => this.rig.fails(op, code));
  }

  /** Breaks the connection. Ops on their way may still arrive, but get no response. */
  cut(arrives: () => boolean, isFree: boolean): void {
    const under = this.rig.sent.slice(this.arrived);
    while (this.arrived < this.rig.sent.length) {
      if (arrives()) this.arrive(isFree);
      else this.arrived++;
    }
    const pending = new Set([...this.open, ...under]);
    this.back = [];
    this.open = [];
    this.attached = undefined;
    for (const op of pending) this.rig.fails(op, 'outcome_unknown');
  }

  private acquire(op: Sent, isFree: boolean): void {
    if (this.state === 'held') return this.respond(op, () => this.rig.grants(op, 200));
    if (this.state === 'none' && isFree) {
      this.state = 'held';
      return this.respond(op, () => this.rig.grants(op));
    }
    const { attached } = this;
    if (attached !== undefined) this.respond(attached, () => this.rig.fails(attached, 'cancelled'));
    this.state = 'waiting';
    this.attached = op;
    this.isSilent = false;
    this.back.push(() => this.rig.queued(op));
  }

  private cancel(op: Sent): void {
    const { attached } = this;
    // A wait without an attached front belongs to any op with its token.
    if (this.state !== 'waiting' || (attached !== undefined && attached.attempt !== op.attempt)) {
      return this.respond(op, () => this.rig.fails(op, 'not_held'));
    }
    this.isSilent = (op.flags & KindFlag.silent.bit) !== 0;
    if (this.isSilent) return this.respond(op, () => this.rig.says(op, 200));
    this.state = 'none';
    this.attached = undefined;
    if (attached !== undefined) this.respond(attached, () => this.rig.fails(attached, 'cancelled'));
    this.respond(op, () => this.rig.says(op, 200));
  }

  private release(op: Sent): void {
    this.state = 'none';
    this.respond(op, () => this.rig.says(op, 204));
  }

  private respond(op: Sent, say: () => void): void {
    this.open = this.open.filter((other) => other !== op);
    this.back.push(say);
    // A break loses the op until it has arrived.
    this.open.push(op);
    const index = this.back.length - 1;
    const deliver = this.back[index];
    this.back[index] = () => {
      this.open = this.open.filter((other) => other !== op);
      deliver();
    };
  }
}
