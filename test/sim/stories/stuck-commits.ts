/** Keeps a process's commits in the network until a story lets them arrive. Its other calls are not affected. */
import { LIMITS } from '../../../src/platform/limits.ts';
import { type Commit, type CommitResult, ShardError } from '../../../src/storage/store.ts';
import type { SimProcess } from '../process.ts';

export class StuckCommits {
  private readonly arrivals: (() => void)[] = [];
  private isStuck = true;

  constructor({ workers, clock }: SimProcess) {
    const [{ connections, domain }] = workers;
    const [connection] = connections;
    const send = connection.commit.bind(connection);
    connection.commit = (commit: Commit): Promise<CommitResult> => {
      if (!this.isStuck) return send(commit);
      // The worker reuses its buffers once the call has timed out.
      const copy = structuredClone(commit);
      return new Promise((resolve, reject) => {
        const timeOut = (): void => reject(new ShardError('unknown', 'the commit is stuck'));
        clock.for(domain).after(LIMITS.commitTimeoutMs, timeOut);
        this.arrivals.push(() => void send(copy).then(resolve, reject));
      });
    };
  }

  get count(): number {
    return this.arrivals.length;
  }

  deliverOldest(): void {
    this.arrivals.shift()!();
  }

  /** Later commits travel as usual. Those that are stuck stay so. */
  letNewOnesPass(): void {
    this.isStuck = false;
  }
}
