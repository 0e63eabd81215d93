/** After a crash, the previous release must read the largest journal entries, beside group checkpoints. */
import { describe, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { GROUP_CHECKPOINT_PREFIX, JOURNAL_PREFIX } from '../../../src/storage/slots/records.ts';
import { eachEntry, prefixEnd } from '../../../src/storage/store.ts';
import { PROVISION_MS, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { pause, startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { HttpClient } from '../http.ts';

const LARGE = { op: 'acquire', ttlMs: 600_000, metadata: { note: 'x'.repeat(900) } };

describe.skipIf(etcdMissing || releaseMissing)('the previous release', () => {
  it(
    'takes over from a journal with entries of the largest size',
    { timeout: PROVISION_MS },
    async ({ expect, onTestFinished }) => {
      const folder = await temporaryFolder();
      onTestFinished(folder.remove);
      const etcd = await startTestEtcd();
      onTestFinished(() => etcd.stop());
      const store = openEtcdStore({ name: 's0', engine: 'etcd', endpoints: etcd.endpoints, weight: 1 });
      onTestFinished(() => store.close());
      const args = ['--workers', '1', '--request-timeout-ms', '60000'];
      const options = { folder: folder.path, etcd: [etcd.endpoints], args };
      const current = await startHoldfast({ ...options, args: [...args, '--allow-rollback'] });
      onTestFinished(() => current.kill());

      let names: string[] = [];
      for (let round = 0, largest = 0; largest < 0.95 * LIMITS.entryBytesMax; round++) {
        expect(round).toBeLessThan(10);
        names = Array.from({ length: 900 }, (_, i) => `${round}-${i}`);
        // The ops pile up behind the first commit. A slow machine needs longer to decide them.
        etcd.members[0].pause();
        const granted = new HttpClient(current.url).batch(names.map((name) => ({ ...LARGE, name })));
        await pause(400 + 200 * round);
        etcd.members[0].resume();
        await granted;
        await eachEntry(
          store,
          JOURNAL_PREFIX,
          {},
          ({ value }) => (largest = Math.max(largest, value.length)),
        );
      }
      await current.kill();
      expect(
        (await store.range(GROUP_CHECKPOINT_PREFIX, prefixEnd(GROUP_CHECKPOINT_PREFIX), { limit: 1 }))
          .entries,
      ).not.toEqual([]);

      const older = await startHoldfast({ ...options, program: (await provideRelease(LATEST_RELEASE)).path });
      onTestFinished(() => older.kill());
      const { body } = await new HttpClient(older.url).batch(names.map((name) => ({ op: 'acquire', name })));
      expect(body.results).toMatchObject(names.map(() => ({ status: 409 })));
    },
  );
});
