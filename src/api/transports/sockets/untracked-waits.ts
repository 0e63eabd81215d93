/** The waits of one socket that have no Responder yet (Waits in coordination.ts), by their op's id. */
import { IntMap } from '../../../platform/tables/int-map.ts';
import type { Op } from '../../../platform/op.ts';
import { RESPONSE_ID_AT, type ResponseBytes } from '../../../protocol/binary/response.ts';
import type { Waits } from '../../multi-step/coordination.ts';

export class UntrackedWaits {
  private readonly waits: Waits;
  private readonly attempts = new IntMap();

  constructor(waits: Waits) {
    this.waits = waits;
  }

  get size(): number {
    return this.attempts.size;
  }

  has(id: number): boolean {
    return this.attempts.get(id) !== 0;
  }

  /** Returns false if the process has too many waits. */
  begin(op: Op): boolean {
    const { id } = op;
    const attempt = this.waits.begin(op);
    if (attempt !== 0) this.attempts.set(id, attempt);
    return attempt !== 0;
  }

  /** Makes the socket's `trackWait` run for this wait, if it is here. */
  track(id: number): void {
    this.waits.track(this.attempts.get(id));
  }

  trackAll(): void {
    for (const attempt of this.attempts.values()) this.waits.track(attempt);
  }

  forget(id: number): void {
    this.attempts.delete(id);
  }

  /** Forgets the waits whose responses are in source[at, end). */
  decided({ view }: ResponseBytes, at: number, end: number): void {
    for (let next = at; next < end; next += view.getUint32(next, true))
      this.attempts.delete(view.getInt32(next + RESPONSE_ID_AT, true));
  }
}
