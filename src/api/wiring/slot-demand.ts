/**
 * The slots that requests are waiting for, in this process or in others. When the workers
 * of this process take over slots, they recover these first, because clients of all
 * processes wait for them.
 */
export class SlotDemand {
  private readonly onChange: (slots: Uint16Array) => void;
  /** For each slot, the number of processes that have requests waiting for it. */
  private readonly wantedBy: Uint16Array;
  private readonly lists = new Map<string, Uint16Array>();

  /** @param onChange called with all slots in demand, in ascending order, whenever they change */
  constructor(slots: number, onChange: (slots: Uint16Array) => void) {
    this.onChange = onChange;
    this.wantedBy = new Uint16Array(slots);
  }

  /**
   * Replaces the list of slots that `process` waits for, each named once. The caller must
   * not change the list afterwards.
   */
  update(process: string, slots: Uint16Array): void {
    const { lists, wantedBy } = this;
    const before = lists.get(process) ?? [];
    let changed = false;
    // Add the new list before removing the old one, so that slots in both never drop to 0.
    for (const slot of slots) if (wantedBy[slot]++ === 0) changed = true;
    for (const slot of before) if (--wantedBy[slot] === 0) changed = true;
    if (slots.length > 0) lists.set(process, slots);
    else lists.delete(process);
    if (changed) this.onChange(this.all());
  }

  private all(): Uint16Array {
    const { wantedBy } = this;
    const all: number[] = [];
    for (let slot = 0; slot < wantedBy.length; slot++) if (wantedBy[slot] > 0) all.push(slot);
    return Uint16Array.from(all);
  }
}
