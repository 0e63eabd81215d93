/** Follows docs/operating/kubernetes.md with the packed chart: two owners, a gateway and three members of etcd. */
import { appendFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { commandsOf, sectionOf } from '../../../../harness/guide.ts';
import { Chart, SMALL } from './chart.ts';
import { filledIn } from './part.ts';

const [UPGRADE] = commandsOf('kubernetes', 'Configure');
const [STOP, SEND_SNAPSHOTS, ACCEPT] = commandsOf('kubernetes', 'Restore');
const kubectlIn = (heading: string): string => /`(kubectl [^`]+)/.exec(sectionOf('kubernetes', heading))![1];

const OWNERS = 2;
const LONG = { ttlMs: 3_600_000 };

const chart = new Chart('helm');
const { guest, shell, lock } = chart;

async function readyServers(replaced: readonly string[] = []): Promise<string[]> {
  return [
    ...(await chart.readyPods('holdfast', OWNERS, replaced)),
    ...(await chart.readyPods('holdfast-gateway', 1, replaced)),
  ];
}

it('starts a cluster', () => chart.startCluster());

it('installs the chart', async () => {
  const gateways = { ...SMALL, enabled: true, autoscaling: { minReplicas: 1 } };
  await chart.install({ autoscaling: { minReplicas: OWNERS }, gateways }, SMALL);
  await readyServers();
});

it('serves a client in a pod through the gateway', async () => {
  await chart.startClient();
  const { process } = await guest.request(`${chart.url}/v1/cluster`, undefined, chart.apiKey);
  expect(process.role).toBe('gateway');
});

it("keeps the client's lock when the pods of an owner and a member are deleted", async () => {
  const [owner] = await readyServers();
  await shell(`k delete pod ${owner} holdfast-etcd-s0-0`);
  await readyServers([owner]);
  await shell('k rollout status statefulset holdfast-etcd-s0');
  await chart.expectLockKept();
});

it("keeps the client's lock through an upgrade that replaces every server", async () => {
  const before = await readyServers();
  const [, clusterId] = /etcd\.data.*\b([\da-f]{16})\b/.exec(await shell(kubectlIn("The cluster's id")))!;
  appendFileSync(chart.valuesFile, `clusterId: '${clusterId}'\nbackup: { enabled: true }\n`);
  await shell(UPGRADE);
  await readyServers(before);
  await chart.expectLockKept();
  await shell('k delete pod client');
});

it('restores a backup, and then grants higher fencing tokens', async () => {
  const saved = await lock('saved', LONG);
  await shell(`${kubectlIn('Backups')}\nk wait --for condition=Complete --timeout 20m job/now`);
  const lost = await lock('lost', LONG);
  const [backup] = /^\d{8}T\d{6}Z$/m.exec(await shell(filledIn(STOP, { '--timeout 5m': '--timeout 20m' })))!;
  await shell(
    filledIn(SEND_SNAPSHOTS + ACCEPT, {
      '20260105T031700Z': backup,
      // Cuts the first transfer to each member short.
      '$SHARD.db |': '$SHARD.db | head -c $((SIZE * 2 / 3)) |',
      'rollout status': 'rollout status --timeout 20m',
      '--longest-ttl 10m': '--accept-two-holders',
      '--replicas 3': `--replicas ${OWNERS}`,
    }),
  );
  await readyServers();
  expect(await lock('saved')).toMatchObject({ holders: [{ fencingToken: saved.fencingToken }] });
  expect(await lock('lost')).toMatchObject({ held: false });
  expect((await lock('lost', LONG)).fencingToken).toBeGreaterThan(lost.fencingToken);
});
