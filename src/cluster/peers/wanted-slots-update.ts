/** Keeps the wanted slots of this process, and which of them one peer has been told, so that only changes are sent. */

const NO_SLOTS = new Uint16Array(0);

export class WantedSlotsUpdate {
  private wanted: Uint16Array = NO_SLOTS;
  /** Sent over the current connection. */
  private sent: Uint16Array = NO_SLOTS;

  /** @param slots in rising order; the caller must not change them afterwards */
  set(slots: Uint16Array): void {
    this.wanted = slots;
  }

  /** A new connection is up, and the peer knows no slots yet. True: there are slots to send. */
  restart(): boolean {
    this.sent = NO_SLOTS;
    return this.wanted.length > 0;
  }

  get isPending(): boolean {
    return this.wanted !== this.sent;
  }

  /** Returns the slots if they differ from those that were sent last, and counts them as sent. */
  take(): Uint16Array | undefined {
    const { wanted, sent } = this;
    this.sent = wanted;
    const isSame = wanted.length === sent.length && wanted.every((slot, i) => slot === sent[i]);
    return isSame ? undefined : wanted;
  }
}
