/** A SlotRig with the steps of firings. The job is `job` unless another name is given, and an owner is its token. */
import { storeClock, sweepJobs } from '../../src/lock/job-sweep.ts';
import { EFFECT_BYTES_MAX } from '../../src/lock/journal/effects.ts';
import { type OpResult, type OpWords, SlotRig } from './slot-rig.ts';

export class JobsRig extends SlotRig {
  private tokens = 0;

  start(token: string, firing: string, more: Partial<OpWords> = {}): OpResult {
    return this.run({ kind: 'acquire', name: 'job', token, owner: token, firing, ...more });
  }

  end(token: string, outcome: 'succeeded' | 'failed', more: Partial<OpWords> = {}): OpResult {
    return this.run({ kind: 'release', name: 'job', token, flags: [outcome], ...more });
  }

  /** Returns the error code of the acquire, or ''. */
  succeed(firing: string, { name = 'job', keepMs }: Partial<OpWords> = {}): string {
    const token = `t${++this.tokens}`;
    const { code } = this.start(token, firing, { name, keepMs });
    if (code === '') this.end(token, 'succeeded', { name });
    return code;
  }

  /** Lets time pass as in a worker, which expires claims, sweeps the records and stores their clock. */
  pass(ms: number): void {
    this.trip();
    this.now += ms;
    this.expireAll();
    if (this.slot.jobs === undefined) return;
    do this.seal();
    while (!sweepJobs(this, () => this.effects.bytesLeft() >= EFFECT_BYTES_MAX));
    storeClock(this);
  }

  /** Key, outcome, attempts and owner of each record that counts, newest first. */
  records(name = 'job'): string[] {
    const records: string[] = [];
    for (let one = this.slot.jobs?.jobs.get(name)?.newest; one !== undefined; one = one.older)
      if (!this.slot.jobs!.isGone(one, this.now))
        records.push(`${one.key} ${one.outcome} ${one.attempts} ${one.owner}`);
    return records;
  }
}
