/** Bounds the watches of a process. They have no deadline, so they must not share a bound with waits. */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import { Op } from '../../platform/op.ts';
import { writeRejection } from '../../protocol/binary/rejection.ts';
import { ResponseBytes } from '../../protocol/binary/response.ts';
import type { Connections } from '../connections/connections.ts';
import type { OpenRequest, Responder } from '../connections/open-request.ts';
import type { WaitOrWatch } from './wait-or-watch.ts';

/** A watch takes about 2 KiB in the front and its worker, and all together may take a quarter of the memory. */
const MEMORY_BYTES_PER_WATCH = 4 * 2_048;
const LOG_EVERY_MS = 60_000;
/** Reading all watches for a log line would stall the main thread. */
const SAMPLE_EVERY = 100;
const DETAIL = 'This process has reached its limit of watches. Nothing was changed; try again later.';

interface Context {
  readonly connections: Pick<Connections, 'overloaded'>;
  readonly clock: Clock;
  readonly log?: Log<'warn'>;
}

export class WatchLimit {
  readonly open = new Set<WaitOrWatch>();
  memoryLimitBytes = Infinity;
  private readonly context: Context;
  private readonly rejected = new Set<Responder>();
  private readonly out = new ResponseBytes(new ArrayBuffer(256));
  private loggedAt = -Infinity;

  constructor(context: Context) {
    this.context = context;
  }

  get isReached(): boolean {
    return this.open.size >= Math.min(LIMITS.standingMax, this.memoryLimitBytes / MEMORY_BYTES_PER_WATCH);
  }

  /** The response follows in `flush`, because a responder must not be called while its request is submitted. */
  reject(responder: Responder): OpenRequest {
    const { clock, log } = this.context;
    if (clock.now() - this.loggedAt >= LOG_EVERY_MS) {
      this.loggedAt = clock.now();
      const fields = { watches: this.open.size, principal: this.heaviestPrincipal() };
      log?.warn(
        fields,
        'the limit of watches is reached, so new ones are rejected; this principal has the most',
      );
    }
    this.rejected.add(responder);
    return { cancel() {}, leave: () => void this.rejected.delete(responder) };
  }

  flush(): void {
    const { out, rejected, context } = this;
    for (const responder of rejected) {
      rejected.delete(responder);
      out.reset();
      writeRejection(out, 0, context.connections.overloaded('watches_full'), undefined, DETAIL);
      responder.final(out, 0, out.length);
    }
  }

  private heaviestPrincipal(): string {
    const op = new Op();
    const counts = new Map<string, number>();
    for (const watch of [...this.open].filter((_, i) => i % SAMPLE_EVERY === 0)) {
      watch.read(op);
      const name = Buffer.from(
        op.bytes.subarray(op.principalAt, op.principalAt + op.principalLength),
      ).toString();
      counts.set(name, (counts.get(name) ?? 0) + 1);
    }
    return [...counts].reduce((most, one) => (one[1] > most[1] ? one : most))[0];
  }
}
