/** Runs the conformance tests on the embedded store. store.etcd.leases.test.ts runs them on etcd. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { describeStore } from './describe-store.ts';
import type { StoreFacts } from './scene.ts';
import { usePatientDisk } from '../patient-disk.ts';

usePatientDisk();

const EMBEDDED: StoreFacts = {
  leases: false,
  history: false,
  everyChange: false,
  limitsOps: false,
};

describeStore('embedded', EMBEDDED, async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-test-embedded-'));
  const store = openEmbeddedStore({ name: 's0', folder });
  return {
    store,
    another: async () => openEmbeddedStore({ name: 's0', folder }),
    async close() {
      await store.close();
      await rm(folder, { recursive: true, force: true });
    },
  };
});
