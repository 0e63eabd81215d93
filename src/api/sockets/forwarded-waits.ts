/**
 * Waits and watches that another process forwarded over one socket, by id. Each stops counting as an open
 * request after its first response, and stays here until its final response.
 */
import { LIMITS } from '../../platform/limits.ts';
import { Event, FINAL_STATUS_MIN } from '../../protocol/binary/response.ts';

export class ForwardedWaits {
  /**
   * How many have had no response yet. The first response may take long for a wait whose worker does not know
   * whether its queue position was committed.
   */
  awaitingResponse = 0;
  /** For each id, whether it has had a response. */
  private readonly responded = new Map<number, boolean>();

  get size(): number {
    return this.responded.size;
  }

  /** Returns false if the limit is reached. */
  add(id: number): boolean {
    if (this.responded.size >= LIMITS.standingMax) return false;
    this.responded.set(id, false);
    this.awaitingResponse++;
    return true;
  }

  forget(id: number): void {
    if (this.responded.get(id) === false) this.awaitingResponse--;
    this.responded.delete(id);
  }

  clear(): void {
    this.awaitingResponse = 0;
    this.responded.clear();
  }

  /** Called for each response or event that is sent. True when it is the first response to its request. */
  isFirstResponse(id: number, status: number): boolean {
    // An event about a claim: its id is not the id of a forward.
    if (status > Event.changed && status < FINAL_STATUS_MIN) return false;
    const responded = this.responded.get(id);
    // The position in the queue may be reported after the final response, if the wait timed out first.
    if (responded === undefined) return status >= FINAL_STATUS_MIN;
    if (status >= FINAL_STATUS_MIN) this.responded.delete(id);
    else this.responded.set(id, true);
    if (!responded) this.awaitingResponse--;
    return !responded;
  }
}
