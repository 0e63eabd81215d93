/**
 * Nobody waits for the 204 that confirms an early release, and a write costs as much as dozens of ops. So a socket holds
 * these responses until its next frame. If none comes, this timer sends them. One response for many releases would save
 * little more, and would need an order across shards.
 */
import type { Clock, Timer } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';

export interface ConfirmingSocket {
  /** Sends the confirmations that it holds. */
  sendHeld(): void;
}

export class HeldConfirmations {
  private readonly clock: Clock;
  /** The sockets that hold any, with the number of ticks before their oldest one. */
  private readonly heldAfter = new Map<ConfirmingSocket, number>();
  private ticks = 0;
  /** Set whenever `heldAfter` is not empty. */
  private timer: Timer | undefined;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** The socket has begun to hold confirmations. */
  add(socket: ConfirmingSocket): void {
    this.heldAfter.set(socket, this.ticks);
    this.timer ??= this.tickLater();
  }

  /** The socket has sent them. */
  delete(socket: ConfirmingSocket): void {
    this.heldAfter.delete(socket);
  }

  /** A socket's turn comes with its second tick, because the first may follow at once. */
  private tickLater(): Timer {
    return this.clock.after(LIMITS.confirmationHoldMs / 2, this.tick);
  }

  private readonly tick = (): void => {
    for (const [socket, ticks] of this.heldAfter) if (ticks < this.ticks) socket.sendHeld();
    this.ticks++;
    this.timer = this.heldAfter.size === 0 ? undefined : this.tickLater();
  };
}
