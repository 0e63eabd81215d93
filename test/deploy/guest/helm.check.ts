/** Follows docs/operating/kubernetes.md with the packed chart: two owners, a gateway and three members of etcd. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { FILES, packChart, VERSION } from '../../../tools/release/pack.ts';
import { until } from '../../../harness/patience.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { commandsOf, sectionOf } from '../../../harness/guide.ts';
import { Cluster } from './cluster.ts';
import { SLOWLY } from './guest.ts';
import { filledIn, splitAt, useGuest } from './part.ts';

const [PREPARE, INSTALL] = splitAt(commandsOf('kubernetes', 'Install with Helm')[0], 'helm install');
const [UPGRADE] = commandsOf('kubernetes', 'Configure');
const [STOP, SEND_SNAPSHOTS, ACCEPT] = commandsOf('kubernetes', 'Restore');
const kubectlIn = (heading: string): string => /`(kubectl [^`]+)/.exec(sectionOf('kubernetes', heading))![1];

const DEFAULTS = parse(readFileSync(join(ROOT, 'deploy/helm/values.yaml'), 'utf8'));
const IMAGE = `${DEFAULTS.image.repository}:${VERSION}`;
const OWNERS = 2;
/** The node has one core. */
const SMALL = { resources: { requests: { cpu: '50m', memory: '64Mi' } } };
const LONG = { ttlMs: 3_600_000 };
const OLD_GRACE_MS = 45_000;
/**
 * A commit hands over about 64 KiB, and waits for three or four delayed links. So half of 60,000 locks of 1 KiB
 * take about a minute, however fast the host is. An emulated guest needs far fewer, so acquiring them has a time limit.
 */
const BALLAST = { batches: 1_200, locks: 50, ms: 420_000 };
const LINK_DELAY_MS = 35;

const guest = useGuest('helm', (): Promise<string> =>
  shell('k get pods,events; k logs --prefix --tail 30 --ignore-errors --selector app.kubernetes.io/name'),
);
const cluster = new Cluster(guest);
afterAll(() => cluster.stop());

const values = join(guest.folder, 'my-values.yaml');
let apiKey: string;
let service: string;
let keptToken: number;

const shell = (script: string): Promise<string> =>
  guest.onHost(
    `k() { kubectl --namespace holdfast "$@"; }\n${script.replaceAll('deploy/helm', FILES.chart)}`,
  );
const lock = (name: string, body?: object): Promise<any> =>
  until(() => guest.request(`http://${service}:7420/v1/locks/${name}`, body, apiKey), SLOWLY);

/** Returns the pods' names once they are ready, and none is left of `replaced`, not even a terminating one. */
function readyPods(app: string, count: number, replaced: readonly string[] = []): Promise<string[]> {
  return until(
    async () => {
      const rows = (await shell(`k get pods --no-headers --selector app.kubernetes.io/name=${app}`)).split(
        '\n',
      );
      expect(rows).toEqual(Array(count).fill(expect.stringMatching(/ 1\/1 +Running /)));
      const names = rows.map((row) => row.split(' ')[0]);
      return !names.some((name) => replaced.includes(name)) && names;
    },
    { ...SLOWLY, interval: 10_000 },
  );
}

async function readyServers(replaced: readonly string[] = []): Promise<string[]> {
  return [
    ...(await readyPods('holdfast', OWNERS, replaced)),
    ...(await readyPods('holdfast-gateway', 1, replaced)),
  ];
}

/** Waits for a renewal, because a lock outlives a lost client by its TTL. `holdfast run` ends at a loss. */
async function expectLockKept(): Promise<void> {
  let leftMs = Infinity;
  const isRenewed = async (): Promise<boolean> => {
    const { holders } = await lock('kept');
    expect(holders).toMatchObject([{ fencingToken: keptToken }]);
    const beforeMs = leftMs;
    leftMs = holders[0].expiresInMs;
    return leftMs > beforeMs;
  };
  await until(isRenewed, { ...SLOWLY, failFast: true });
  expect(await shell('k get pod client --output jsonpath={.status.phase}')).toBe('Running');
}

async function holdBallast(): Promise<void> {
  const script = `for (let batch = 0; batch < ${BALLAST.batches} && performance.now() < ${BALLAST.ms}; batch++) {
    const lock = { op: 'acquire', ttlMs: 86400000, metadata: { text: 'x'.repeat(1000) } };
    const ops = Array.from({ length: ${BALLAST.locks} }, (_, i) => ({ ...lock, name: ['ballast', batch, i].join('-') }));
    const headers = { authorization: 'Bearer ${apiKey}', 'content-type': 'application/json' };
    const response = await fetch('http://${service}:7420/v1/batch', { method: 'POST', headers, body: JSON.stringify({ ops }) });
    const text = await response.text();
    if (!response.ok) throw new Error(text);
  }`;
  await guest.run(`node --input-type module <<'END'\n${script}\nEND`);
}

/** Runs `tc qdisc` for the node's end of each pod's link, inside the guest. */
function onPodLinks(command: string): Promise<string> {
  return guest.run(
    `for link in $(ls /sys/class/net | grep ^veth); do tc qdisc ${command} || ! ip link show $link; done`,
  );
}

it('starts a cluster', async () => {
  const { path: helm } = await provideTool('helm');
  await packChart(guest.folder, guest.folder, helm);
  guest.hostEnvironment['PATH'] = `${dirname(helm)}:${process.env['PATH']}`;
  const { repository, tag } = DEFAULTS.etcd.image;
  await cluster.start([IMAGE, `${repository}:${tag}`]);
});

it('installs the chart', async () => {
  [apiKey] = /hf_\S+/.exec(await shell(`ln -s '${ROOT}/dist' dist\n${PREPARE}`))!;
  const { image, etcd } = parse(readFileSync(values, 'utf8'));
  const gateways = { ...SMALL, enabled: true, autoscaling: { minReplicas: 1 } };
  const autoscaling = { minReplicas: OWNERS };
  writeFileSync(values, stringify({ ...SMALL, image, etcd: { ...etcd, ...SMALL }, autoscaling, gateways }));
  // An emulated clock lags, so the new certificates would not be valid yet.
  await guest.run(`date --set @${Math.ceil(Date.now() / 1_000)}`);
  await shell(INSTALL);
  service = await shell('k get service holdfast --output jsonpath={.spec.clusterIP}');
  await readyServers();
});

it('serves a client in a pod through the gateway', async () => {
  await shell(`k run client --image ${IMAGE} --restart Never --labels app.kubernetes.io/name=client \\
    --env HOLDFAST_URL=http://holdfast:7420 --env HOLDFAST_API_KEY=${apiKey} -- run kept --ttl 30s -- sleep infinity`);
  keptToken = await until(async () => (await lock('kept')).holders[0].fencingToken, SLOWLY);
  const { process } = await guest.request(`http://${service}:7420/v1/cluster`, undefined, apiKey);
  expect(process.role).toBe('gateway');
});

it("keeps the client's lock when the pods of an owner and a member are deleted", async () => {
  const [owner] = await readyServers();
  await shell(`k delete pod ${owner} holdfast-etcd-s0-0`);
  await readyServers([owner]);
  await shell('k rollout status statefulset holdfast-etcd-s0');
  await expectLockKept();
});

it("keeps the client's lock through an upgrade that replaces every server", async () => {
  const before = await readyServers();
  const [, clusterId] = /etcd\.data.*\b([\da-f]{16})\b/.exec(await shell(kubectlIn("The cluster's id")))!;
  appendFileSync(values, `clusterId: '${clusterId}'\nbackup: { enabled: true }\n`);
  await shell(UPGRADE);
  await readyServers(before);
  await expectLockKept();
});

it('lets the stops of a rollout outlast the grace period of older charts', async () => {
  const before = await readyPods('holdfast', OWNERS);
  await holdBallast();
  await onPodLinks(`add dev $link root netem delay ${LINK_DELAY_MS}ms`);
  const following = Promise.all(before.map((pod) => shell(`k logs --follow --tail 0 ${pod}`)));
  await shell('k rollout restart deployment holdfast');
  const logs = await following;
  await onPodLinks('replace dev $link root noqueue');
  for (const log of logs) expect(log).toContain('all slots handed over');
  const progress = logs
    .join('\n')
    .split('\n')
    .filter((line) => line.includes('handing slots over'));
  expect(Math.max(...progress.map((line) => JSON.parse(line).ms))).toBeGreaterThan(OLD_GRACE_MS);
  await readyServers(before);
  await shell('k exec client -- node /holdfast/dist/cli/main.js wait');
  await expectLockKept();
  expect(await lock('ballast-1-1')).toMatchObject({ held: true });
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
      '--longest-ttl 10m': '--longest-ttl 1s',
      '--replicas 3': `--replicas ${OWNERS}`,
    }),
  );
  await readyServers();
  expect(await lock('saved')).toMatchObject({ holders: [{ fencingToken: saved.fencingToken }] });
  expect(await lock('lost')).toMatchObject({ held: false });
  expect((await lock('lost', LONG)).fencingToken).toBeGreaterThan(lost.fencingToken);
});
