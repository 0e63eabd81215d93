/** The pings of one link: when the next one is due, and when their responses are. */
import { LIMITS } from '../../platform/limits.ts';

export class Pings {
  /** Whether the link has carried forwards since the last ping. */
  hasForwarded = false;
  private readonly idleMs: number;
  /** When each open ping was sent. The peer responds in order. */
  private open: number[] = [];
  private sentAt = 0;
  /** The fastest round trip so far. It shows the distance to the peer, which is no delay. */
  fastestMs: number | undefined;

  /** @param idleMs the interval while nothing is forwarded */
  constructor(idleMs: number) {
    this.idleMs = idleMs;
  }

  /** Infinity if no ping is open. */
  get pongDueAt(): number {
    return (this.open[0] ?? Infinity) + (this.fastestMs ?? 0);
  }

  /** How long the link may be silent before it is closed. */
  get silenceMsMax(): number {
    return LIMITS.peerSilenceMs + this.idleMs - LIMITS.peerPingMs;
  }

  isDue(now: number): boolean {
    return now - this.sentAt >= (this.hasForwarded ? LIMITS.peerPingMs : this.idleMs);
  }

  /** The link is up on a new wire. */
  restart(now: number): void {
    this.open = [];
    this.sentAt = now;
  }

  sent(now: number): void {
    this.open.push(now);
    this.sentAt = now;
    this.hasForwarded = false;
  }

  responded(now: number): void {
    const sentAt = this.open.shift();
    if (sentAt !== undefined) this.fastestMs = Math.min(this.fastestMs ?? Infinity, now - sentAt);
  }
}
