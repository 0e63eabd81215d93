import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { readKeysFile } from '../../../src/platform/config/access/keys.ts';
import { useFolder } from '../../folder.ts';

const folder = useFolder();
const file = join(folder, 'keys.yaml');

describe('limits in the keys file', () => {
  const allowances = (...limits: readonly object[]) => {
    writeFileSync(file, JSON.stringify({ keys: [], limits }));
    return readKeysFile(file).allowances;
  };

  test('are rates and quotas of principals and namespaces', () => {
    const found = allowances(
      { principal: 'a', requestsPerSecond: 10, burst: 20 },
      { principal: '*', locks: 5 },
      { namespace: 'a', sockets: 0 },
    );
    expect(found.rates).toEqual([{ principal: 'a', rate: { perSecond: 10, burst: 20 } }]);
    expect(found.quotas).toMatchObject([
      { scope: 'principals', name: '*', locks: 5 },
      { scope: 'namespaces', name: 'a', sockets: 0 },
    ]);
  });

  test.each<[object[], string]>([
    [[{ locks: 1 }], 'limits[0] is {"locks":1}; allowed: either principal or namespace'],
    [[{ principal: 'a', namespace: 'b' }], 'allowed: either principal or namespace'],
    [
      [{ principal: 'a' }, { principal: 'a' }],
      'limits[1].principal is "a"; allowed: one that is not listed twice',
    ],
    [
      [{ principal: 'a', burst: 5 }],
      'limits[0].requestsPerSecond is missing; allowed: an integer 1–10000000, required with',
    ],
    [
      [{ namespace: 'a', requestsPerSecond: 5 }],
      'allowed: a rate for a single principal; for all use rate-limit',
    ],
    [[{ principal: 'a', locks: -1 }], 'limits[0].locks is -1; allowed: an integer 0–100000000'],
  ])('%j are rejected', (limits, message) => {
    expect(() => allowances(...limits)).toThrow(message);
  });
});
