/**
 * A rollout of the chart whose handover is slow. It has one owner, no gateway and no TLS, because etcd would
 * otherwise starve on an emulated node.
 */
import { expect, it } from 'vitest';
import { Chart } from './chart.ts';

const OLD_GRACE_MS = 40_000;
/**
 * A round of handovers carries about 64 KiB, and takes three round trips to etcd. So 10,000 locks of 1 KiB take over
 * 70 s, however fast the host is. The new pod gets some of them in the 15 s before the stop.
 */
const BALLAST = { batches: 200, locks: 50 };
const DELAY_ETCD = `tc qdisc add dev $link root handle 1: prio priomap ${'0 '.repeat(16)} &&
  tc qdisc add dev $link parent 1:2 netem delay 150ms &&
  tc filter add dev $link parent 1: protocol ip u32 match ip dport 2379 0xffff flowid 1:2`;

const chart = new Chart('rollout');
const { guest, shell } = chart;

async function holdBallast(): Promise<void> {
  const script = `for (let batch = 0; batch < ${BALLAST.batches}; batch++) {
    const lock = { op: 'acquire', ttlMs: 86400000, metadata: { text: 'x'.repeat(1000) } };
    const ops = Array.from({ length: ${BALLAST.locks} }, (_, i) => ({ ...lock, name: ['ballast', batch, i].join('-') }));
    const headers = { authorization: 'Bearer ${chart.apiKey}', 'content-type': 'application/json' };
    const response = await fetch('${chart.url}/v1/batch', { method: 'POST', headers, body: JSON.stringify({ ops }) });
    const text = await response.text();
    if (response.ok) continue;
    if (response.status !== 503) throw new Error(text);
    // A busy server sheds a batch as a whole.
    batch--;
    await new Promise((resolve) => setTimeout(resolve, 1000));
  }`;
  await guest.run(`node --input-type module <<'END'\n${script}\nEND`);
}

/** Runs a command for the node's end of each pod's `$link`, inside the guest. */
function onPodLinks(command: string): Promise<string> {
  return guest.run(
    `for link in $(ls /sys/class/net | grep ^veth); do ${command} || ! ip link show $link; done`,
  );
}

it('holds many locks', async () => {
  await chart.startCluster();
  const resources = { requests: { cpu: '200m', memory: '64Mi' } };
  await chart.install({ autoscaling: { minReplicas: 1 } }, { tls: { enabled: false }, resources });
  await chart.readyPods('holdfast', 1);
  await holdBallast();
  await chart.startClient();
});

it('keeps them through a stop that outlasts the grace period of older charts', async () => {
  const [pod] = await chart.readyPods('holdfast', 1);
  await onPodLinks(DELAY_ETCD);
  const [log] = await Promise.all([
    shell(`k logs --follow --tail 0 ${pod}`),
    shell('k rollout restart deployment holdfast'),
  ]);
  await onPodLinks('tc qdisc replace dev $link root noqueue');
  expect(log).toContain('all slots handed over');
  const progress = log.split('\n').filter((line) => line.includes('handing slots over'));
  expect(JSON.parse(progress.at(-1)!).ms).toBeGreaterThan(OLD_GRACE_MS);
  await shell('k exec client -- node /holdfast/dist/cli/main.js wait');
  await chart.expectLockKept();
  expect(await chart.lock('ballast-1-1')).toMatchObject({ held: true });
});
