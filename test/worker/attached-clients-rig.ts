/**
 * Shared by the tests of waits and watches: one worker with all slots, commits whose
 * replies can be delayed, and a front that tries again.
 */
import { vi } from 'vitest';
import { LIMITS } from '../../src/platform/limits.ts';
import { JOURNAL_PREFIX, termKey } from '../../src/storage/slots/records.ts';
import { ShardError } from '../../src/storage/store.ts';
import { WorkerRig, type RigWorker } from './rig.ts';
import type { WorkerOp, ParsedResponse } from './words.ts';

export const SLOT = 5;
/** The connection of requests that a peer forwarded. Requests of the front itself have connection 1. */
export const PEER = 77;

export async function alone(): Promise<{ rig: WorkerRig; a: RigWorker }> {
  const rig = await WorkerRig.begin();
  const a = rig.start('a');
  await rig.run(1_000);
  return { rig, a };
}

let attempts = 0;

/** An acquire of the lock `name`. Its owner label is the same as its token. */
export function claim(token: string, more: Partial<WorkerOp> = {}): WorkerOp {
  return {
    kind: 'acquire',
    slot: SLOT,
    name: 'lock',
    token: `uuid:${token}`,
    owner: token,
    ttlMs: 30_000,
    ...more,
  };
}

export function wait(token: string, more: Partial<WorkerOp> = {}): WorkerOp {
  return claim(token, { waitMs: 60_000, attempt: ++attempts, ...more });
}

export function release(token: string, more: Partial<WorkerOp> = {}): WorkerOp {
  return { kind: 'release', slot: SLOT, name: 'lock', token: `uuid:${token}`, ...more };
}

export function watch(more: Partial<WorkerOp> = {}): WorkerOp {
  return { kind: 'watch', slot: SLOT, name: 'lock', attempt: ++attempts, ...more };
}

/** All journal entries written so far. */
export function journal(rig: WorkerRig): Buffer[] {
  const changes = rig.store.log.flatMap((applied) => applied.changes);
  const puts = changes.filter(({ key, value }) => key.startsWith(JOURNAL_PREFIX) && value !== undefined);
  return puts.map(({ value }) => Buffer.from(value!));
}

export function entries(rig: WorkerRig): number {
  return journal(rig).length;
}

/** Commits arrive, but their replies wait until the returned function is called. */
export function holdUp({ connections }: RigWorker, shard = 0): () => void {
  const connection = connections[shard];
  const commit = connection.commit.bind(connection);
  let go = (): void => undefined;
  const gone = new Promise<void>((resolve) => (go = resolve));
  const spy = vi.spyOn(connection, 'commit').mockImplementation(async (entry) => {
    const result = await commit(entry);
    await gone;
    return result;
  });
  return () => {
    spy.mockRestore();
    go();
  };
}

/** The next commit does not arrive, and the term ends before the worker knows that. */
export function loseNext(rig: WorkerRig, worker: RigWorker): void {
  const { term } = worker;
  vi.spyOn(worker.connection, 'commit').mockImplementationOnce(async () => {
    rig.store.txn({ compares: [], changes: [{ delete: termKey(term) }] }, 'test');
    throw new ShardError('unknown', 'the reply was lost');
  });
}

/**
 * A wait as a front handles it. The front sends it again, under another id, to the
 * current owner of the slot, until it gets a final response.
 */
export class Wait {
  said: ParsedResponse | undefined;
  positions: number[] = [];
  readonly codes: string[] = [];
  /** Pause before the wait is sent again. */
  delayMs: number = LIMITS.resumeMs;
  private readonly rig: WorkerRig;
  private readonly op: WorkerOp;

  constructor(rig: WorkerRig, op: WorkerOp) {
    this.rig = rig;
    this.op = op;
  }

  /** Returns false if no worker serves the slot. */
  send(flags: WorkerOp['flags'] = []): boolean {
    const worker = this.rig.workers.find((one) => !one.isDead && one.served.has(this.op.slot));
    if (worker === undefined) return false;
    const [id] = worker.send([{ ...this.op, attempt: ++attempts, flags }]);
    worker.onResponse(id, (said) => this.hear(said));
    return true;
  }

  sendAgain(): void {
    if (!this.send(['resumed']))
      this.rig.scheduler.after(LIMITS.resumeMs, 'a wait is sent again', () => this.sendAgain());
  }

  private hear(said: ParsedResponse): void {
    if (said.status === 100) this.positions.push(said.queueLength);
    if (said.status < 200) return;
    this.codes.push(said.code);
    if (said.code === 'moving' || said.code === 'outcome_unknown' || said.code === 'shard_unavailable') {
      this.rig.scheduler.after(this.delayMs, 'a wait is sent again', () => this.sendAgain());
      return;
    }
    this.said = said;
  }
}
