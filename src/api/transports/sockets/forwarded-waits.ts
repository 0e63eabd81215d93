/**
 * Waits and watches that another process forwarded over one socket, by id. Each stops counting as an open
 * request after its first response, and stays here until its final response.
 */
import { IntMap } from '../../../platform/tables/int-map.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { Event, FINAL_STATUS_MIN } from '../../../protocol/binary/response.ts';

const AWAITING = 1;
const RESPONDED = 2;

export class ForwardedWaits {
  /**
   * How many have had no response yet. The first response may take long for a wait whose worker does not know
   * whether its queue position was committed.
   */
  awaitingResponse = 0;
  /** For each id, whether it has had a response. */
  private responded = new IntMap();

  get size(): number {
    return this.responded.size;
  }

  /** Returns false if the limit is reached. The sender limits its waits and its watches to half of it each. */
  add(id: number): boolean {
    if (this.responded.size >= 2 * LIMITS.standingMax) return false;
    this.responded.set(id, AWAITING);
    this.awaitingResponse++;
    return true;
  }

  forget(id: number): void {
    if (this.responded.delete(id) === AWAITING) this.awaitingResponse--;
  }

  clear(): void {
    this.awaitingResponse = 0;
    this.responded = new IntMap();
  }

  /** Called for each response or event that is sent. True when it is the first response to its request. */
  isFirstResponse(id: number, status: number): boolean {
    // An event about a claim, whose id is not that of a forward, or about an early release, which stays open.
    if (status > Event.changed && status < FINAL_STATUS_MIN) return false;
    const isFinal = status >= FINAL_STATUS_MIN;
    const state = isFinal ? this.responded.delete(id) : this.responded.get(id);
    // The position in the queue may be reported after the final response, if the wait timed out first.
    if (state === 0) return isFinal;
    if (!isFinal) this.responded.set(id, RESPONDED);
    if (state === AWAITING) this.awaitingResponse--;
    return state === AWAITING;
  }
}
