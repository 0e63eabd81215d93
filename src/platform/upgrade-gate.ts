/**
 * The one gate for all stored formats and calls that the previous release lacks. It opens once, when the upgrade is
 * final (cluster/admin/finalizer.ts). All threads of a process share its memory, so they never disagree.
 *
 * The gate decides only whether new state may be created. Another process may see it open first, so state that
 * exists is always read and written.
 */
export class UpgradeGate {
  readonly memory: SharedArrayBuffer;
  private readonly cell: Int32Array;

  /** @param memory that of the same gate in another thread. Without it, the gate is new and shut */
  constructor(memory = new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.cell = new Int32Array(memory);
  }

  static opened(): UpgradeGate {
    const gate = new UpgradeGate();
    gate.open();
    return gate;
  }

  /** May become true between any two reads. */
  get isFinal(): boolean {
    return this.cell[0] !== 0;
  }

  open(): void {
    Atomics.store(this.cell, 0, 1);
  }
}
