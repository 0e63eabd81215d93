import { expect, it, onTestFinished } from 'vitest';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { PROVISION_MS, shardOn, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';

it.skipIf(etcdMissing)(
  'reads the state at a revision, or the newest one if the member does not have that',
  async () => {
    const cluster = await startTestEtcd();
    const store = openEtcdStore({ ...shardOn(cluster), near: 1 });
    onTestFinished(async () => {
      await store.close();
      await cluster.stop();
    });
    const put = async (text: string): Promise<number> => {
      const changes = ['a', 'b'].map((key) => ({ put: key, value: Buffer.from(text) }));
      return (await store.txn({ compares: [], changes })).revision;
    };
    const read = async (revision: number): Promise<string[]> => {
      const reader = store.readerFrom!(revision);
      const { entries } = await reader.range('a', 'c', { limit: 9 });
      const both = [...entries, ...(await reader.getMany(['b', 'absent']))];
      return both.map(({ key, value }) => `${key}=${Buffer.from(value).toString()}`);
    };
    const old = await put('old');
    const now = await put('new');
    expect(await read(old)).toEqual(['a=old', 'b=old', 'b=old']);
    expect(await read(now + 1)).toEqual(['a=new', 'b=new', 'b=new']);
    await store.compact(now);
    expect(await read(old)).toEqual(['a=new', 'b=new', 'b=new']);
  },
  PROVISION_MS,
);
