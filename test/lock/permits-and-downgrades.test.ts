/** Claims that take several permits of a semaphore, and exclusive claims that become shared. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { OpWords } from './op-words.ts';
import { type OpResult, SlotRig } from './slot-rig.ts';
import { rowsOf } from './slot-state.ts';

let rig: SlotRig;
beforeEach(() => {
  rig = new SlotRig();
});

function run(kind: OpWords['kind'], token: string, more: Partial<OpWords> = {}): OpResult {
  return rig.run({ kind, name: 'n', token: `uuid:${token}`, ...more });
}
const ofFive = (permits = 0) => ({ mode: 'semaphore', limit: 5, permits }) as const;
const shared = { mode: 'shared' } as const;
const waits = (attempt: number, connection = 1) => ({ waitMs: 60_000, connection, attempt });
const granted = () => rig.notifications.filter(({ what }) => what === 'granted').map(({ of }) => of);

describe('permits', () => {
  it('are granted while their sum is within the limit', () => {
    const statuses = [3, 3, 2, 0].map((permits, i) => run('acquire', `t${i}`, ofFive(permits)).status);
    expect(statuses).toEqual([201, 409, 201, 409]);
    run('release', 't0');
    expect([4, 3].map((permits) => run('acquire', `u${permits}`, ofFive(permits)).status)).toEqual([
      409, 201,
    ]);
  });

  it('go to a large waiter before later small ones, although those would fit', () => {
    run('acquire', 'a', ofFive(2));
    run('acquire', 'large', { ...ofFive(5), ...waits(1) });
    expect(run('acquire', 'b', ofFive()).code).toBe('lock_held');
    for (const attempt of [2, 3, 4]) run('acquire', `w${attempt}`, { ...ofFive(2), ...waits(attempt) });
    run('release', 'a');
    expect(granted()).toEqual([1]);
    run('release', 'large');
    expect(granted()).toEqual([1, 2, 3]);
  });

  it('go to the small waiters when the large one before them gives up', () => {
    run('acquire', 'a', ofFive(2));
    run('acquire', 'large', { ...ofFive(5), ...waits(1) });
    run('acquire', 'small', { ...ofFive(3), ...waits(2) });
    run('cancel', 'large', waits(1));
    expect(granted()).toEqual([2]);
  });

  it('stay reserved for a waiter whose client may come back', () => {
    run('acquire', 'a', ofFive(5));
    run('acquire', 'away', { ...ofFive(3), ...waits(1, 9) });
    rig.detach(9);
    run('release', 'a');
    expect([3, 2].map((permits) => run('acquire', `t${permits}`, ofFive(permits)).status)).toEqual([
      409, 201,
    ]);
  });

  it('that are reserved for such a waiter go to none behind it', () => {
    run('acquire', 'a', ofFive(5));
    run('acquire', 'away', { ...ofFive(3), ...waits(1, 9) });
    for (const attempt of [2, 3]) run('acquire', `w${attempt}`, { ...ofFive(2), ...waits(attempt) });
    rig.detach(9);
    run('release', 'a');
    expect(granted()).toEqual([2]);
  });

  it('must be the same in a retry', () => {
    run('acquire', 'a', ofFive(2));
    expect([2, 3, 0].map((permits) => run('acquire', 'a', ofFive(permits)).status)).toEqual([200, 422, 422]);
  });

  it.each(['takeOver', 'handOver'] as const)('still count after %s', (move) => {
    run('acquire', 'a', ofFive(4));
    rig.trip();
    rig[move]();
    expect([2, 0].map((permits) => run('acquire', `t${permits}`, ofFive(permits)).status)).toEqual([
      409, 201,
    ]);
  });
});

describe('a downgrade', () => {
  it('admits the readers up to the first writer, and keeps the fencing token and the times', () => {
    run('acquire', 'a');
    for (const [i, mode] of [shared, shared, {}, shared].entries())
      run('acquire', `w${i}`, { ...mode, ...waits(i + 1) });
    rig.trip();
    const [before] = rowsOf(rig.slot);
    expect(run('downgrade', 'a')).toMatchObject({
      status: 200,
      fencingToken: 1,
      changed: true,
      armable: false,
    });
    expect(granted()).toEqual([1, 2]);
    expect(rowsOf(rig.slot)[0]).toEqual({ ...before, mode: 'shared' });
  });

  it('changes nothing the second time, and a late acquire does not get the exclusive claim back', () => {
    run('acquire', 'a');
    run('downgrade', 'a');
    expect(run('downgrade', 'a')).toMatchObject({ status: 200, changed: false });
    expect(run('acquire', 'a').code).toBe('idempotency_mismatch');
  });

  it('needs the token and principal of a holder', () => {
    run('acquire', 'a', { principal: 'p' });
    run('acquire', 'waiter', waits(1));
    expect(
      ['a', 'waiter', 'other'].map((token) => run('downgrade', token, { principal: 'q' }).status),
    ).toEqual([410, 410, 410]);
  });

  it('is rejected for a semaphore', () => {
    run('acquire', 'a', ofFive());
    expect(run('downgrade', 'a')).toMatchObject({ code: 'mode_conflict', changed: false });
  });

  it.each(['takeOver', 'handOver'] as const)('lasts after %s', (move) => {
    run('acquire', 'a');
    run('downgrade', 'a');
    rig.trip();
    rig[move]();
    expect([run('acquire', 'writer').status, run('acquire', 'reader', shared).status]).toEqual([409, 201]);
  });
});
