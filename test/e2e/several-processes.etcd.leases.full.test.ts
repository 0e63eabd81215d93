/**
 * Tests four processes that serve together: first all four, then after one is stopped, then after another is
 * killed.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { etcdMissing } from '../servers/missing/etcd.ts';
import { PROVISION_MS } from '../../harness/servers/etcd.ts';
import { anyProcess } from './several/any.ts';
import { goneProcesses } from './several/gone.ts';
import { Several } from './several/several.ts';

describe.skipIf(etcdMissing)('several processes', () => {
  const several = new Several();
  beforeAll(() => several.start(4), PROVISION_MS);
  afterAll(() => several.close());

  test('each warns once if the cluster key file begins with a byte-order mark', () => {
    for (const { server } of several.places) {
      const warnings = server.output.match(/begins with a byte-order mark.*Save the file as UTF-8/g);
      expect(warnings).toHaveLength(1);
    }
  });

  describe('any of them', () => anyProcess(several));
  describe('one of them', () => goneProcesses(several));
});
