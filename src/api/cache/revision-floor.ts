/** Tracks which revision each slot had reached `agoMs` ago, with a resolution of a tenth of that time. */

const STEPS = 10;

export class RevisionFloor {
  private readonly stepMs: number;
  /**
   * For each time step, oldest first, the revision of every slot. The first step ended at least `agoMs` ago.
   */
  private readonly steps: Float64Array[];
  private lastStep = 0;

  constructor(slots: number, agoMs: number) {
    this.stepMs = agoMs / STEPS;
    this.steps = Array.from({ length: STEPS + 2 }, () => new Float64Array(slots));
  }

  /** Records that the slot has reached this revision. */
  reached(slot: number, revision: number, now: number): void {
    this.turn(now);
    const latest = this.steps[STEPS + 1];
    if (revision > latest[slot]) latest[slot] = revision;
  }

  /** Returns a revision that the slot had reached `agoMs` ago, or 0 if none is known. */
  at(slot: number, now: number): number {
    this.turn(now);
    return this.steps[0][slot];
  }

  private turn(now: number): void {
    const step = Math.floor(now / this.stepMs);
    for (let i = Math.min(step - this.lastStep, this.steps.length); i > 0; i--) {
      const next = this.steps.shift()!;
      next.set(this.steps[STEPS]);
      this.steps.push(next);
    }
    this.lastStep = step;
  }
}
