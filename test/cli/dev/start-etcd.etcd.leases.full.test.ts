import { expect, it } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { leaderOf, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';

it.skipIf(etcdMissing)('does not mistake another etcd for the one it starts', async ({ onTestFinished }) => {
  const [client, peer, otherPeer] = await freePorts(3);
  const first = await startTestEtcd({ ports: [client, peer] });
  onTestFinished(() => first.stop());
  await expect(startTestEtcd({ ports: [client, otherPeer] })).rejects.toThrow(
    `cannot start etcd: port ${client} is in use`,
  );
  expect(await leaderOf(first)).toBe(first.members[0]);
});
