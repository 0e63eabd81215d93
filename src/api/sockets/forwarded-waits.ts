/**
 * Waits and watches that another process forwarded over one socket, by their ids. Each
 * counts as answered after its first answer, and stays here until its final one.
 */
import { LIMITS } from '../../platform/limits.ts';
import { Event, FINAL_STATUS_MIN } from '../../protocol/binary/response.ts';

export class ForwardedWaits {
  /**
   * How many have no answer yet. That may take long for a wait whose worker does not know
   * whether its place was committed.
   */
  unanswered = 0;
  /** By id: whether it has had an answer. */
  private readonly responded = new Map<number, boolean>();

  get size(): number {
    return this.responded.size;
  }

  /** False: the limit is reached. */
  add(id: number): boolean {
    if (this.responded.size >= LIMITS.standingMax) return false;
    this.responded.set(id, false);
    this.unanswered++;
    return true;
  }

  forget(id: number): void {
    if (this.responded.get(id) === false) this.unanswered--;
    this.responded.delete(id);
  }

  clear(): void {
    this.unanswered = 0;
    this.responded.clear();
  }

  /** Called for each answer or event that is sent. True when it is the first answer to its request. */
  isFirstResponse(id: number, status: number): boolean {
    // An event about a claim: its id is not the id of a forward.
    if (status > Event.changed && status < FINAL_STATUS_MIN) return false;
    const responded = this.responded.get(id);
    // The place in the queue may be reported after the final answer, if the wait timed out first.
    if (responded === undefined) return status >= FINAL_STATUS_MIN;
    if (status >= FINAL_STATUS_MIN) this.responded.delete(id);
    else this.responded.set(id, true);
    if (!responded) this.unanswered--;
    return !responded;
  }
}
