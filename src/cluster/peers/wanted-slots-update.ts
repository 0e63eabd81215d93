/** Tracks this process's wanted slots and the list last sent to one peer, so that only changes are sent. */

const NO_SLOTS = new Uint16Array(0);

export class WantedSlotsUpdate {
  private wanted: Uint16Array = NO_SLOTS;
  /** The list that was last sent over the current connection. */
  private sent: Uint16Array = NO_SLOTS;

  /** @param slots in ascending order; the caller must not change them afterwards */
  set(slots: Uint16Array): void {
    this.wanted = slots;
  }

  /**
   * Call when a new connection is up, on which nothing was sent yet. Returns whether there are slots to
   * send.
   */
  restart(): boolean {
    this.sent = NO_SLOTS;
    return this.wanted.length > 0;
  }

  get isPending(): boolean {
    return this.wanted !== this.sent;
  }

  /** Returns the slots if they differ from the list that was last sent, and marks them as sent. */
  take(): Uint16Array | undefined {
    const { wanted, sent } = this;
    this.sent = wanted;
    const isSame = wanted.length === sent.length && wanted.every((slot, i) => slot === sent[i]);
    return isSame ? undefined : wanted;
  }
}
