/** The API suites through a gateway. */
import { afterAll, beforeAll, describe } from 'vitest';
import { PROVISION_MS } from '../../../harness/servers/etcd.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { requests } from '../api/service.ts';
import { Stage } from '../stores.ts';

describe.skipIf(etcdMissing)('the service through a gateway', () => {
  const stage = new Stage('etcd');
  beforeAll(async () => {
    await stage.open();
    await stage.start();
    await stage.start({ env: { HOLDFAST_ROLE: 'gateway' } });
  }, PROVISION_MS);
  afterAll(() => stage.close());
  requests(stage);
});
