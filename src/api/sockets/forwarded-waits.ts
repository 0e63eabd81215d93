/**
 * Waits and watches that another process forwarded over one socket, by their ids. Each
 * counts as answered after its first answer, and stays here until its final one.
 */
import { LIMITS } from '../../platform/limits.ts';
import { Event, FINAL_STATUS_MIN } from '../../protocol/binary/response.ts';

export class ForwardedWaits {
  /**
   * How many have no answer yet. That may take long for a wait whose lane does not know
   * whether its place was committed.
   */
  unanswered = 0;
  /** By id: whether it has had an answer. */
  private readonly answered = new Map<number, boolean>();

  get size(): number {
    return this.answered.size;
  }

  /** False: the limit is reached. */
  add(id: number): boolean {
    if (this.answered.size >= LIMITS.standingMax) return false;
    this.answered.set(id, false);
    this.unanswered++;
    return true;
  }

  forget(id: number): void {
    if (this.answered.get(id) === false) this.unanswered--;
    this.answered.delete(id);
  }

  clear(): void {
    this.unanswered = 0;
    this.answered.clear();
  }

  /** Called for each answer or event that is sent. True when it is the first answer to its request. */
  isFirstAnswer(id: number, status: number): boolean {
    // An event about a claim: its id is not the id of a forward.
    if (status > Event.changed && status < FINAL_STATUS_MIN) return false;
    const answered = this.answered.get(id);
    // The place in the queue may be reported after the final answer, if the wait timed out first.
    if (answered === undefined) return status >= FINAL_STATUS_MIN;
    if (status >= FINAL_STATUS_MIN) this.answered.delete(id);
    else this.answered.set(id, true);
    if (!answered) this.unanswered--;
    return !answered;
  }
}
