/** Runs the conformance tests on a real etcd, directly and through `etcd grpc-proxy`. */
import { describe } from 'vitest';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { shardOn, startGrpcProxy, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { describeStore } from './describe-store.ts';
import type { StoreFacts } from './scene.ts';

const ETCD: StoreFacts = {
  leases: true,
  history: true,
  everyChange: true,
  limitsOps: true,
};

describe.skipIf(etcdMissing)('over a real etcd', () => {
  for (const name of ['etcd', 'grpc-proxy']) {
    describeStore(name, ETCD, async () => {
      const cluster = await startTestEtcd();
      const proxy = name === 'grpc-proxy' ? await startGrpcProxy(cluster) : undefined;
      const shard = { ...shardOn(cluster), ...(proxy && { endpoints: [proxy.url] }) };
      const store = openEtcdStore(shard);
      return {
        store,
        another: async () => openEtcdStore(shard),
        async close() {
          await store.close();
          await proxy?.stop();
          await cluster.stop();
        },
      };
    });
  }
});
