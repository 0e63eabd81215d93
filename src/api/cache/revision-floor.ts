/** Remembers which revision each slot had reached some time ago. Exact to a tenth of that time. */

const STEPS = 10;

export class RevisionFloor {
  private readonly stepMs: number;
  /** By slot: what was reached in each step, oldest first. The first one is over for long enough. */
  private readonly steps: Float64Array[];
  private lastStep = 0;

  constructor(slots: number, agoMs: number) {
    this.stepMs = agoMs / STEPS;
    this.steps = Array.from({ length: STEPS + 2 }, () => new Float64Array(slots));
  }

  /** The slot is at this revision. */
  reached(slot: number, revision: number, now: number): void {
    this.turn(now);
    const latest = this.steps[STEPS + 1];
    if (revision > latest[slot]) latest[slot] = revision;
  }

  /** A revision that the slot had reached by then; 0: none is known. */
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
