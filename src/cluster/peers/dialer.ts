/**
 * Opens one TCP connection. The kernel resends a lost SYN only after a second or more, so a link that has paused
 * for 3 s could stay silent for over 4 s, and its peer would be evicted. So while the address doesn't respond,
 * further attempts run beside the first, and the first to connect is used.
 *
 * The kernel of a frozen or busy process responds at once, so such a process gets only one connection.
 */
import { connect, type Socket } from 'node:net';
import { LIMITS } from '../../platform/limits.ts';

/** The time between two attempts. It exceeds the round trip between most regions. */
export const ATTEMPT_EVERY_MS = 200;

export type Dialed = (error: Error | null, socket?: Socket) => void;

export class Dialer {
  private readonly open: (port: number, host: string) => Socket;
  private readonly attempts = new Set<Socket>();
  private timer: NodeJS.Timeout | undefined;

  constructor(open: (port: number, host: string) => Socket = connect) {
    this.open = open;
  }

  /** Call this once. `done` gets the socket, or an error, unless `stop` comes first. */
  dial(host: string, port: number, done: Dialed): void {
    const attempt = (to: string, onError: (error: Error) => void): Socket => {
      const socket = this.open(port, to).on('error', onError);
      this.attempts.add(socket);
      return socket.once('connect', () => {
        this.attempts.delete(socket);
        this.stop();
        done(null, socket);
      });
    };
    const fail = (error: Error): void => {
      if (this.attempts.size === 0) return;
      this.stop();
      done(error);
    };
    // Only the first attempt looks up a host name and tries its other addresses, so only its error counts.
    attempt(host, fail).once('connectionAttempt', (ip: string) => {
      if (this.attempts.size === 0) return;
      this.timer = setInterval(() => {
        if (this.attempts.size * ATTEMPT_EVERY_MS < LIMITS.peerSilenceMs) attempt(ip, () => {});
        else fail(new Error('no response'));
      }, ATTEMPT_EVERY_MS);
    });
  }

  /** Ends all attempts that have not connected. */
  stop(): void {
    clearInterval(this.timer);
    for (const socket of this.attempts) socket.destroy();
    this.attempts.clear();
  }
}
