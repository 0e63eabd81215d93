import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { FIRST_ATTEMPT_MIN, FirstAttempts } from '../../../src/api/multi-step/first-attempts.ts';
import { Op } from '../../../src/platform/op.ts';
import { opOf } from '../../lock/op-words.ts';
import { setLimits } from '../../worker/rig.ts';

const step = fc.record({
  action: fc.constantFrom('add', 'add', 'add', 'remove', 'remove', 'sweep'),
  n: fc.nat(200),
});

test('each wait comes out once and unchanged, while logs fill up and ids wrap around', async () => {
  setLimits({ firstAttemptsBytes: 700, firstAttemptLogsMax: 3 });
  const property = fc.property(fc.array(step, { maxLength: 150, size: 'max' }), (steps) => {
    const open = new Map<number, Partial<Op>>();
    const all: number[] = [];
    const take = (attempt: number): void => {
      const wanted = open.get(attempt);
      expect(log.remove(attempt)).toBe(open.delete(attempt));
      if (wanted === undefined) return;
      const op = new Op();
      log.readRemoved(op);
      expect({ ...op, id: log.removedId, connection: log.removedConnection }).toMatchObject(wanted);
    };
    const log = new FirstAttempts(take);
    log['current'].first = 2 * FIRST_ATTEMPT_MIN - 20;
    for (const [now, { action, n }] of steps.entries()) {
      if (action === 'add') {
        const fields = { id: 0xffff_0000 + now, connection: n, receivedAt: now, waitMs: 1 + n };
        const attempt = log.add(opOf({ kind: 'acquire', name: 'n'.repeat(1 + n), ...fields }));
        log.setSlot(n);
        expect(all).not.toContain(attempt);
        expect(log.remove(attempt - FIRST_ATTEMPT_MIN)).toBe(false);
        all.push(attempt);
        open.set(attempt, { ...fields, slot: n, keyLength: 1 + n });
      } else if (action === 'remove') take(all.at(-1 - (n % 9)) ?? 0);
      else {
        const younger = [...open.values()].filter(({ receivedAt }) => receivedAt! >= now - n);
        log.evictOlder(now - n);
        expect([...open.values()]).toEqual(younger);
      }
      expect(log.size).toBe(open.size);
    }
  });
  await fc.assert(property, { numRuns: 40 });
});
