/**
 * Lints and renders deploy/helm, and runs the commands and values of docs/operating/kubernetes.md against a
 * real kube-apiserver.
 */
import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { readKeysFile } from '../../../src/platform/config/access/keys.ts';
import { readSettings, type Settings } from '../../../src/platform/config/settings.ts';
import { readShardsFile } from '../../../src/platform/config/shards.ts';
import { VERSION } from '../../../src/platform/version.ts';
import { ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { rehearseInitJobs } from './init-jobs.ts';
import { rehearseRecovery } from './recovery.ts';
import { type ApiServer, startApiServer } from './api-server.ts';
import { environmentOf, find, matches, podsAdmittedBy, podsOf } from './manifests.ts';

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const PAGE = read('docs/operating/kubernetes.md');

/** Returns the code blocks in a section of the page. */
function blocksOf(title: string, language: string): string[] {
  const section = PAGE.split(/^## /m).find((text) => text.startsWith(`${title}\n`))!;
  return [...section.matchAll(/^```(\w+)\n(.*?)^```$/gms)].flatMap(([, kind, text]) =>
    kind === language ? text : [],
  );
}

const EXAMPLES = blocksOf('Configure', 'yaml');
const [EXTERNAL_ETCD, ...OTHER_EXAMPLES] = EXAMPLES;
const [GATEWAYS] = blocksOf('Gateways', 'yaml');
const PLAIN = '{ tls: { enabled: false }, etcd: { tls: { enabled: false } } }';
const NO_JOB = 'initJob: { enabled: false }';
const CLUSTER_KEY = 'a secret of the cluster';
/** The values that the page has no example for. */
const OTHER_VALUES = JSON.stringify({
  keys: { file: 'keys: []\n', clusterKey: CLUSTER_KEY },
  failureTimeout: '5s',
  stopTimeout: '10m',
  minReadySeconds: 900,
  etcd: {
    shards: 3,
    quotaBytes: 4 * 2 ** 30,
    storage: { className: 'fast' },
    nodeSelector: { disk: 'nvme' },
  },
  autoscaling: { enabled: false },
  replicas: 2,
  workers: 4,
  redis: { url: 'redis://cache:6379' },
  podDisruptionBudget: { enabled: false },
  networkPolicy: { extraFrom: [{ ipBlock: { cidr: '10.0.0.0/8' } }] },
  service: { type: 'LoadBalancer', loadBalancerClass: 'service.k8s.aws/nlb', annotations: { a: 'b: "c"' } },
  preStopSeconds: 60,
  imagePullSecrets: [{ name: 'registry' }],
  extraEnv: [{ name: 'HOLDFAST_LOG', value: 'ecs' }],
});
/** The secrets that the page tells users to create. */
const SECRETS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  holdfast: { 'keys.yaml': 'keys: []\n', 'cluster-key': CLUSTER_KEY },
  'holdfast-etcd': { 'ca.pem': rootCertificates[0], password: 'secret' },
  'holdfast-tls': { 'tls.crt': '', 'tls.key': '' },
  'holdfast-redis': { url: 'redis://me:secret@cache:6379' },
  'holdfast-kafka': {
    'ca.pem': rootCertificates[0],
    'login.yaml': '{ mechanism: plain, username: a, password: b }',
  },
};

const programs = await Promise.all([
  provideTool('helm'),
  provideTool('kubectl'),
  provideTool('kube-apiserver'),
]).catch((error: Error) => {
  if (process.env['CI'] === 'true') throw error;
  process.stderr.write(
    `\n!! NO KUBERNETES TOOLS: the tests of the Helm chart are SKIPPED. ${error.message}\n\n`,
  );
  return undefined;
});

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: ApiServer | undefined;
let files = 0;

beforeAll(async () => {
  folder = await temporaryFolder();
  for (const name of ['deploy', 'dist']) symlinkSync(join(ROOT, name), join(folder.path, name));
});
afterAll(async () => {
  await server?.stop();
  await folder.remove();
});

/** Runs commands with no access to the user's own clusters or Helm settings. */
async function shell(commands: string): Promise<string> {
  const [helm, kubectl] = programs!;
  const env = {
    PATH: process.env['PATH'],
    HOME: folder.path,
    KUBECONFIG: server?.kubeconfig ?? join(folder.path, 'no-cluster'),
    HELM: helm.path,
    KUBECTL: kubectl.path,
  };
  const script = `helm() { command "$HELM" "$@"; }; kubectl() { command "$KUBECTL" "$@"; }\n${commands}`;
  const options = { cwd: folder.path, env, maxBuffer: 2 ** 24 };
  return (await promisify(execFile)('bash', ['--norc', '-euo', 'pipefail', '-c', script], options)).stdout;
}

function write(text: string, name = `file-${files++}.yaml`): string {
  const path = join(folder.path, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  return path;
}

const valueFlags = (values: readonly string[]): string =>
  values.map((text) => `--values '${write(text)}'`).join(' ');

async function manifestsFrom(command: string): Promise<any[]> {
  return parseAllDocuments(await shell(command)).flatMap((document) => document.toJS() ?? []);
}

/** Renders the chart without the Job that creates the cluster. */
function render(values: readonly string[], release = 'holdfast', chart = 'deploy/helm'): Promise<any[]> {
  const flags = valueFlags(release === 'shop' ? values : [PLAIN, NO_JOB, ...values]);
  return manifestsFrom(`helm template ${release} ${chart} --kube-version 1.30.0 ${flags}`);
}

/** Writes the server pod's volumes to disk, and reads its settings as Holdfast does. */
function settingsOf(manifests: readonly any[], podIp = '10.1.2.3', deployment = 'holdfast'): Settings {
  const { containers, volumes } = find(manifests, 'Deployment', deployment).spec.template.spec;
  const root = `pod-${files++}`;
  const inRoot = (text: string): string =>
    text.replaceAll('/etc/holdfast', join(folder.path, root, 'etc/holdfast'));
  const entriesOf = ({ configMap, secret }: any): Record<string, string> => {
    if (configMap !== undefined) return find(manifests, 'ConfigMap', configMap.name).data;
    if (secret === undefined) return {};
    const own: Record<string, string> | undefined = find(manifests, 'Secret', secret.secretName)?.data;
    if (own === undefined) return SECRETS[secret.secretName];
    return Object.fromEntries(Object.entries(own).map(([name, text]) => [name, atob(text)]));
  };
  for (const { name, mountPath } of containers[0].volumeMounts) {
    for (const [entry, text] of Object.entries(entriesOf(volumes.find((one: any) => one.name === name))))
      write(inRoot(text), join(root, mountPath, entry));
  }
  const environment = Object.entries(environmentOf(containers[0], { 'status.podIP': podIp }, SECRETS));
  const variables = Object.fromEntries(environment.map(([name, text]) => [name, inRoot(text)]));
  return readSettings({}, { HOLDFAST_HOST: '0.0.0.0', ...variables });
}

/** Returns the backup job in the shape of a Deployment. */
function jobOf(manifests: readonly any[]): any {
  const { metadata, spec } = manifests.find(({ kind }) => kind === 'CronJob');
  return { kind: 'Deployment', metadata, spec: spec.jobTemplate.spec };
}

const templatesOf = (manifests: readonly any[]): any[] =>
  podsOf([...manifests, jobOf(manifests)]).map(({ spec }) => spec.template);

describe.skipIf(programs === undefined)('the chart', () => {
  it('passes the linter with every example, and has the version of the package', async () => {
    for (const values of [[], [...EXAMPLES, GATEWAYS], [OTHER_VALUES]])
      await shell(`helm lint --strict --kube-version 1.30.0 deploy/helm ${valueFlags([PLAIN, ...values])}`);
    expect(parse(read('deploy/helm/Chart.yaml')).appVersion).toBe(VERSION);
  });

  it('has the defaults of deploy/kubernetes/with-etcd, also when it is packaged', async () => {
    await shell('helm package deploy/helm');
    const chart = await render(
      ['{ tls: { enabled: true }, etcd: { tls: { enabled: true } } }'],
      'holdfast',
      `holdfast-${parse(read('deploy/helm/Chart.yaml')).version}.tgz`,
    );
    const ignored = [
      'metadata',
      'app.kubernetes.io/instance',
      'imagePullPolicy',
      'configMap',
      'holdfast-etcd-scheme',
    ];
    const unordered = ['env', 'volumes', 'volumeMounts'];
    const comparable = (manifests: readonly any[]): object => {
      const specs = manifests.map(({ kind, metadata, spec, data }) => [
        kind === 'ConfigMap' ? kind : `${kind} ${metadata.name}`,
        kind === 'Service' ? { type: 'ClusterIP', ...spec } : (spec ?? parse(data['shards.yaml'])),
      ]);
      const text = JSON.stringify(Object.fromEntries(specs), (key, value) => {
        if (ignored.includes(key)) return undefined;
        return unordered.includes(key) ? Object.groupBy(value, ({ name }: any) => name) : value;
      });
      return JSON.parse(text.replaceAll('holdfast-etcd-s', 'etcd-s').replaceAll(',"matchLabels":{}', ''));
    };
    const kustomized = await manifestsFrom('kubectl kustomize deploy/kubernetes/with-etcd');
    expect(comparable(chart)).toEqual(comparable(kustomized));
  });

  it("scrapes the servers with the values' TLS settings, or without TLS", async () => {
    const endpointWith = async (enabled: boolean): Promise<object> => {
      const monitors = { enabled: true, tlsConfig: { serverName: 'locks.example' } };
      const manifests = await render([JSON.stringify({ tls: { enabled }, monitoring: { monitors } })]);
      const [{ scheme, tlsConfig }] = find(manifests, 'PodMonitor', 'holdfast').spec.podMetricsEndpoints;
      return { scheme, tlsConfig };
    };
    expect(await endpointWith(true)).toEqual({ scheme: 'https', tlsConfig: { serverName: 'locks.example' } });
    expect(await endpointWith(false)).toEqual({});
  });

  it('renders nothing until both kinds of TLS are chosen', async () => {
    const template = 'helm template deploy/helm --kube-version 1.30.0';
    await expect(shell(`${template} --set tls.enabled=true`)).rejects.toMatchObject({
      stderr: expect.stringMatching(/set etcd.tls.enabled.*true is recommended.*without TLS must set false/),
    });
    await expect(shell(`${template} --set etcd.tls.enabled=true`)).rejects.toMatchObject({
      stderr: expect.stringMatching(/set tls.enabled.*false sends the keys in clear/),
    });
    await shell(`${template} --set tls.enabled=false ${valueFlags([EXTERNAL_ETCD])}`);
  });

  it('creates the cluster in a Job, and never in a server', async () => {
    const install = (...values: string[]): Promise<any[]> =>
      render(['initJob: { enabled: true }', ...values]);
    const jobsIn = (manifests: any[]): any[] => manifests.filter(({ kind }) => kind === 'Job');
    const manifests = await install();
    const [job] = jobsIn(manifests);
    expect(settingsOf(manifests).joinOnly).toBe(true);
    const policy = find(manifests, 'NetworkPolicy', 'holdfast-etcd-s0');
    expect(podsAdmittedBy(policy, [{ ...job, kind: 'Deployment' }], 'client')).toEqual([job.metadata.name]);
    expect(await install()).toEqual(manifests);
    const own = await install('serviceAccount: { name: mine }');
    expect(find(own, 'RoleBinding', 'holdfast-init').subjects).toMatchObject([{ name: 'mine' }]);
    expect(jobsIn(own)[0].spec.template.spec.serviceAccountName).toBe('mine');
    for (const without of [NO_JOB, "clusterId: '5f0c2a9e41d7b386'", 'restore: { enabled: true }'])
      expect(jobsIn(await install(without))).toEqual([]);
  });

  it('turns the examples into settings that Holdfast accepts', async () => {
    const manifests = await render(EXAMPLES);
    const settings = settingsOf(manifests);
    expect(settings).toMatchObject({
      advertise: '10.1.2.3:7420',
      allowOrigin: ['https://locks.example'],
      redis: { username: 'me', password: 'secret' },
      kafka: { brokers: ['kafka-0.example:9093', 'kafka-1.example:9093'], login: { username: 'a' } },
      audit: '/audit/log',
      clusterId: '5f0c2a9e41d7b386',
    });
    expect(readdirSync(dirname(settings.tls!.cert))).toEqual(
      [settings.tls!.cert, settings.tls!.key].map((path) => basename(path)),
    );
    expect(readShardsFile(settings.shards!).shards).toMatchObject([
      { name: 's0', quotaBytes: 2 ** 33, auth: { username: 'holdfast' } },
    ]);
    expect(podsOf(manifests).map(({ metadata }) => metadata.name)).toEqual(['holdfast', 'holdfast-sink']);
    const [container] = find(manifests, 'Deployment', 'holdfast').spec.template.spec.containers;
    for (const probe of ['startupProbe', 'livenessProbe', 'readinessProbe'])
      expect(container[probe].httpGet.scheme).toBe('HTTPS');
    expect(find(manifests, 'HorizontalPodAutoscaler', 'holdfast').spec).toMatchObject({
      minReplicas: 4,
      metrics: [{ type: 'Resource' }, { pods: { target: { averageValue: '50000' } } }],
    });
  });

  it('applies the values that have no example', async () => {
    const manifests = await render([OTHER_VALUES]);
    const settings = settingsOf(manifests);
    expect(settings).toMatchObject({
      workers: 4,
      failureTimeoutMs: 5_000,
      stopTimeoutMs: 600_000,
      log: 'ecs',
      redis: { hosts: [{ host: 'cache' }] },
    });
    expect(readFileSync(settings.keys!, 'utf8')).toBe('keys: []\n');
    expect(readShardsFile(settings.shards!).shards.map(({ name }) => name)).toEqual(['s0', 's1', 's2']);
    expect(find(manifests, 'Deployment', 'holdfast').spec).toMatchObject({
      replicas: 2,
      minReadySeconds: 900,
      progressDeadlineSeconds: 1_500,
      template: { spec: { terminationGracePeriodSeconds: 670, imagePullSecrets: [{ name: 'registry' }] } },
    });
    const { template, volumeClaimTemplates } = find(manifests, 'StatefulSet', 'holdfast-etcd-s2').spec;
    expect(template.spec.containers[0].command).toContain('--quota-backend-bytes=4294967296');
    expect(volumeClaimTemplates[0].spec.storageClassName).toBe('fast');
    expect(manifests.filter(({ kind }) => /Autoscaler|Budget/.test(kind))).toEqual([]);
  });

  it.each(['off', "'off'"])('turns the standby %s', async (value) => {
    expect(settingsOf(await render([`standby: ${value}`])).standby).toBe('off');
  });

  it.each([
    ['autoscaling: { minReplicas: 4 }', 4],
    ['{ autoscaling: { enabled: false }, replicas: 5 }', 5],
  ])('with %s, owners and gateways expect %i owners', async (values, count) => {
    const manifests = await render([values, GATEWAYS]);
    expect(settingsOf(manifests).expectOwners).toBe(count);
    expect(settingsOf(manifests, '10.1.2.3', 'holdfast-gateway').expectOwners).toBe(count);
  });

  it("gives gateways the owners' access and limits, but no audit trail", async () => {
    const limit = "extraEnv: [{ name: HOLDFAST_RATE_LIMIT, value: '9' }]";
    const manifests = await render([...EXAMPLES, GATEWAYS, limit]);
    const { rates, redis, allowOrigin, clusterId, clusterKey, role } = settingsOf(manifests);
    expect([role, rates.principal]).toEqual(['owner', expect.anything()]);
    expect(settingsOf(manifests, '10.1.2.3', 'holdfast-gateway')).toMatchObject({
      ...{ rates, redis, allowOrigin, clusterId, clusterKey, tls: expect.anything() },
      ...{ role: 'gateway', audit: undefined, kafka: undefined },
    });
    expect(find(manifests, 'HorizontalPodAutoscaler', 'holdfast-gateway').spec).toMatchObject({
      scaleTargetRef: { name: 'holdfast-gateway' },
      maxReplicas: 100,
    });
  });

  it('routes clients to the gateways, and leaves the owners as they are', async () => {
    const [without, manifests, prepared, restoring] = await Promise.all(
      [
        [],
        [GATEWAYS],
        [GATEWAYS, 'gateways: { serveClients: false }'],
        [GATEWAYS, 'restore: { enabled: true }'],
      ].map((values) => render([...OTHER_EXAMPLES, ...values])),
    );
    const selectedBy = (all: any[], kind: string, name: string): string[] => {
      const { selector, podSelector } = find(all, kind, name).spec;
      const labels = kind === 'Service' ? selector : (selector ?? podSelector).matchLabels;
      return podsOf(all).flatMap(({ metadata, spec }) =>
        matches(labels, spec.template.metadata.labels) ? metadata.name : [],
      );
    };
    for (const kind of ['Deployment', 'PodDisruptionBudget', 'NetworkPolicy', 'PodMonitor']) {
      expect(find(manifests, kind, 'holdfast')).toEqual(find(without, kind, 'holdfast'));
      for (const name of ['holdfast', 'holdfast-gateway'])
        expect(selectedBy(manifests, kind, name)).toEqual([name]);
    }
    expect(selectedBy(manifests, 'Service', 'holdfast')).toEqual(['holdfast-gateway']);
    expect(selectedBy(prepared, 'Service', 'holdfast')).toEqual(['holdfast']);
    expect(find(restoring, 'Deployment', 'holdfast-gateway')).toBeUndefined();
    const policy = find(manifests, 'NetworkPolicy', 'holdfast-etcd-s0');
    expect(podsAdmittedBy(policy, manifests, 'client')).toContain('holdfast-gateway');
    expect(find(manifests, 'PodMonitor', 'holdfast-gateway').spec.podMetricsEndpoints).toMatchObject([
      { scheme: 'https', relabelings: [{ targetLabel: 'job', replacement: 'holdfast' }] },
    ]);
  });

  it('selects only the pods of its own release, under the jobs that the alerts expect', async () => {
    const [own, other] = await Promise.all(
      ['a', 'b'.repeat(53)].map((release) => render(OTHER_EXAMPLES, release)),
    );
    const labelsIn = (manifests: any[]) => podsOf(manifests).map(({ spec }) => spec.template.metadata.labels);
    const jobs: string[] = [];
    for (const { kind, metadata, spec } of own) {
      const selector =
        kind === 'Service' ? spec.selector : (spec?.selector ?? spec?.podSelector)?.matchLabels;
      if (selector === undefined) continue;
      const found = labelsIn([...own, ...other]).filter((labels) => matches(selector, labels));
      const isAllEtcd = kind === 'PodMonitor' && metadata.name.endsWith('etcd');
      expect(found, `${kind} ${metadata.name}`).toHaveLength(isAllEtcd ? 2 : 1);
      if (kind === 'PodMonitor') jobs.push(found[0][spec.jobLabel]);
    }
    expect(
      podsAdmittedBy(find(own, 'NetworkPolicy', 'a-holdfast-etcd-s0'), [...own, ...other], 'client'),
    ).toEqual(['a-holdfast', 'a-holdfast-etcd-s0']);
    const expected = [...read('deploy/prometheus/alerts.yml').matchAll(/job="(\w+)"/g)].map(([, job]) => job);
    expect(new Set(jobs)).toEqual(new Set(expected));
    // Kubernetes appends 11 characters to the name of a StatefulSet, in a label of at most 63.
    expect(podsOf(other).filter(({ metadata }) => metadata.name.length > 52)).toEqual([]);
  });

  it('ships the alerts and dashboards of deploy/', async () => {
    const manifests = await render([...EXAMPLES, 'monitoring: { dashboards: { holdfastUid: infinity } }']);
    const rulesOf = ({ groups }: any): any[] => groups.flatMap(({ rules }: any) => rules);
    const rules = ['recording', 'alerts'].flatMap((name) =>
      rulesOf(parse(read(`deploy/prometheus/${name}.yml`))),
    );
    expect(rulesOf(find(manifests, 'PrometheusRule', 'holdfast').spec)).toEqual(
      rules.filter(({ alert }) => !['DiskFull', 'MemoryFull'].includes(alert)),
    );
    const { data } = find(manifests, 'ConfigMap', 'holdfast-dashboards');
    const uids: Record<string, string> = {
      'holdfast-prometheus': 'prometheus',
      'holdfast-service': 'infinity',
    };
    for (const name of readdirSync(join(ROOT, 'deploy/grafana/dashboards'))) {
      const expected = JSON.parse(read(`deploy/grafana/dashboards/${name}`), (key, value) =>
        key === 'datasource' ? { ...value, uid: uids[value.uid] } : value,
      );
      expect(JSON.parse(data[`holdfast-${name}`])).toEqual(expected);
    }
  });

  it('has current copies of the shared files, and renders from the npm package', async () => {
    write(JSON.stringify({ ...JSON.parse(read('package.json')), scripts: {} }), 'packed/package.json');
    await shell(`node '${ROOT}/tools/sync-chart.js' --check
      cd packed; cp -R '${ROOT}/deploy' .; tar xzf "$(npm pack --silent --offline)"`);
    expect(await render(EXAMPLES, 'holdfast', 'packed/package/deploy/helm')).toEqual(await render(EXAMPLES));
  });

  it('renders without its optional values, as after --reuse-values from an older chart', async () => {
    const { required } = JSON.parse(read('deploy/helm/values.schema.json'));
    const old = Object.entries(parse(read('deploy/helm/values.yaml'))).filter(([name]) =>
      [...required, 'resources'].includes(name),
    );
    await shell('cp -R deploy/helm reused');
    write(JSON.stringify(Object.fromEntries(old)), 'reused/values.yaml');
    expect(await render([], 'holdfast', 'reused')).toEqual(await render([]));
  });

  it('can be a dependency of another chart, also twice', async () => {
    const dependencies = ['a', 'b', 'c'].map((alias) => ({
      name: 'holdfast',
      version: '*',
      alias,
      condition: `${alias}.enabled`,
    }));
    write(
      JSON.stringify({ apiVersion: 'v2', name: 'shop', version: '1.0.0', dependencies }),
      'shop/Chart.yaml',
    );
    await shell('mkdir shop/charts; cp -R deploy/helm shop/charts/holdfast');
    const values = {
      global: {
        imagePullSecrets: ['mirror'],
        commonLabels: { team: 'x' },
        openshift: { enabled: true },
        other: 1,
      },
      a: parse(PLAIN),
      b: {
        ...parse(PLAIN),
        nameOverride: 'b',
        commonLabels: { 'app.kubernetes.io/name': 'shop' },
        backup: { enabled: true },
      },
      c: { enabled: false },
    };
    const manifests = await render([JSON.stringify(values)], 'shop', './shop');
    const templates = templatesOf(manifests);
    expect(templates).toHaveLength(7);
    for (const { metadata } of [...manifests, ...templates]) expect(metadata.labels.team).toBe('x');
    for (const { spec } of templates) expect(spec.imagePullSecrets).toEqual([{ name: 'mirror' }]);
    expect(JSON.stringify(templates)).not.toContain('10001');
    expect(
      podsAdmittedBy(
        find(manifests, 'NetworkPolicy', 'shop-b-etcd-s0'),
        [...manifests, jobOf(manifests)],
        'client',
      ),
    ).toEqual(['shop-b', 'shop-b-etcd-s0', 'shop-b-backup']);
  });

  it.each([
    '--api-versions security.openshift.io/v1',
    '--set openshift=true',
    '--set=podSecurityContext.{runAsUser,runAsGroup,fsGroup}=null',
  ])('leaves the ids to the cluster with %s', async (flags) => {
    const manifests = await manifestsFrom(
      `helm template deploy/helm --kube-version 1.30.0 ${valueFlags([PLAIN, ...OTHER_EXAMPLES])} ${flags}`,
    );
    expect(templatesOf(manifests).map(({ spec }) => Object.keys(spec.securityContext).join())).toEqual(
      Array(5).fill('runAsNonRoot,seccompProfile'),
    );
  });

  it.each([
    ['ipFamily: IPv6', 'fd00::1', '[fd00::1]:7420'],
    ['service: { ipFamilies: [IPv6] }', 'fd00::1', '[fd00::1]:7420'],
    ['service: { ipFamilyPolicy: PreferDualStack }', '10.1.2.3', '10.1.2.3:7420'],
  ])('listens on IPv6 with %j', async (values, podIp, advertise) => {
    const manifests = await render([...OTHER_EXAMPLES, values]);
    expect(settingsOf(manifests, podIp)).toMatchObject({ host: '::', advertise });
    expect(JSON.stringify(manifests)).not.toContain('0.0.0.0');
  });

  it('schedules and labels every kind of pod', async () => {
    const scheduling = {
      nodeSelector: { a: 'b' },
      priorityClassName: 'high',
      topologySpreadConstraints: [{ topologyKey: 'row' }],
    };
    const own = {
      ...scheduling,
      podLabels: { c: 'd' },
      podAnnotations: { e: 'f' },
      containerSecurityContext: { runAsUser: 7 },
    };
    const values = JSON.stringify({
      ...own,
      gateways: { ...own, enabled: true },
      etcd: own,
      backup: own,
      audit: { sink: own },
    });
    for (const { metadata, spec } of templatesOf(await render([...OTHER_EXAMPLES, values]))) {
      expect(metadata).toMatchObject({ labels: { c: 'd', team: 'platform' }, annotations: { e: 'f' } });
      expect(spec).toMatchObject({
        ...scheduling,
        containers: [{ securityContext: { runAsUser: 7, readOnlyRootFilesystem: true } }],
      });
      expect(metadata.labels).toMatchObject(spec.topologySpreadConstraints[0].labelSelector.matchLabels);
    }
  });

  it.skipIf(etcdMissing).each(['http', 'https'] as const)(
    'has commands that replace a member, make a backup and restore it, from %s to TLS',
    async (scheme) => {
      const place = dirname(write('', `recovery-${scheme}/log`));
      const [certificates] = /^openssl.*\$NAMES$/ms.exec(blocksOf('Install with Helm', 'sh')[0])!;
      await shell(`cd '${place}'; NAMES=IP:127.0.0.1\n${certificates}`);
      await rehearseRecovery(render, place, scheme === 'https');
    },
  );

  it.each([
    ['clusterId: 1234567890123456', 'clusterId'],
    ['backup: { keep: 0 }', 'keep'],
    ['replicaCount: 2', 'replicaCount'],
    ['etcd: { shards: 0 }', 'shards'],
    ['redis: { url: "cache:6379" }', 'url'],
    ['etcd: { enabled: false }', 'either the bundled etcd or your own'],
    [
      'externalEtcd: { shards: [{ name: a, endpoints: ["http://a:1"] }] }',
      'either the bundled etcd or your own',
    ],
    [EXTERNAL_ETCD.replace('holdfast-etcd', "''"), 'externalEtcd.existingSecret is required'],
    ['keys: { file: "keys: []" }', 'must be set together'],
    ['audit: { sink: { enabled: true } }', 'needs audit.kafka.brokers'],
    ['gateways: { autoscaling: { minReplicas: 51 } }', 'must not exceed'],
    ['autoscaling: { minReplicas: 13 }', 'must not exceed'],
    ['{ tls: { enabled: true }, monitoring: { monitors: { enabled: true } } }', 'tlsConfig is required'],
    ['monitoring: { alerts: { enabled: true, disabled: [DiskFul] } }', 'unknown alerts: DiskFul'],
  ])('rejects %j', async (values, cause) => {
    await expect(render([values])).rejects.toMatchObject({ stderr: expect.stringContaining(cause) });
  });
});

/** Stands in for a definition of prometheus-operator, without its schema. */
function definitionOf(kind: string): object {
  const [group, plural] = ['monitoring.coreos.com', `${kind.toLowerCase()}s`];
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${plural}.${group}` },
    spec: {
      group,
      scope: 'Namespaced',
      names: { kind, plural },
      versions: [{ name: 'v1', served: true, storage: true, schema }],
    },
  };
}

const writeList = (items: readonly object[]): string =>
  write(JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));

// Each test builds on what the tests before it have installed.
describe.skipIf(programs === undefined || etcdMissing)('a real kube-apiserver', () => {
  beforeAll(async () => {
    const [, kubectl, apiServer] = programs!;
    server = await startApiServer(apiServer.path, kubectl.path, dirname(write('', 'server/log')));
    const definitions = writeList(['PodMonitor', 'PrometheusRule'].map(definitionOf));
    await shell(
      `kubectl create -f '${definitions}'; kubectl wait --for condition=Established --timeout 2m -f '${definitions}'`,
    );
  });

  const stored = async (kinds: string): Promise<any[]> =>
    JSON.parse(await shell(`kubectl --namespace holdfast get ${kinds} --output json`)).items;
  const namesOf = (manifests: readonly any[]): string[] => manifests.map(({ metadata }) => metadata.name);

  it("accepts the page's installation", async () => {
    await shell(blocksOf('Install with Helm', 'sh').join(''));
    const manifests = await stored('deployments,statefulsets,secrets');
    expect(namesOf(podsOf(manifests))).toEqual(['holdfast', 'holdfast-etcd-s0']);
    const keys = write(atob(find(manifests, 'Secret', 'holdfast').data['keys.yaml']));
    expect(() => readKeysFile(keys)).not.toThrow();
    const certificate = new X509Certificate(
      atob(find(manifests, 'Secret', 'holdfast-etcd-tls').data['tls.crt']),
    );
    const [{ endpoints }] = parse(
      find(await stored('configmaps'), 'ConfigMap', 'holdfast-shards').data['shards.yaml'],
    ).shards;
    expect(
      certificate.subjectAltName!.split(', ').map((name) => `${name.replace('DNS:', 'https://')}:2379`),
    ).toEqual(endpoints);
  });

  it("rejects a change of etcd's TLS, except in a restore", async () => {
    const upgrade = `${blocksOf('Configure', 'sh')[0].trim()} --dry-run=server --set etcd.tls.enabled=false`;
    await expect(shell(upgrade)).rejects.toMatchObject({
      stderr: expect.stringContaining('only during a restore'),
    });
    await shell(`${upgrade} --set restore.enabled=true`);
  });

  it("accepts the page's values as upgrades, and the pods under the strictest security standard", async () => {
    const upgrade = async (examples: readonly string[]): Promise<void> => {
      write(examples.join(''), 'my-values.yaml');
      await shell(blocksOf('Configure', 'sh').join(''));
    };
    await upgrade([...OTHER_EXAMPLES, GATEWAYS, 'etcd: { tls: { enabled: true } }']);
    expect(namesOf(await stored('podmonitors,prometheusrules'))).toEqual([
      'holdfast',
      'holdfast-etcd',
      'holdfast-gateway',
      'holdfast-sink',
      'holdfast',
    ]);
    const pods = podsOf(await stored('deployments,statefulsets')).map(({ metadata: { name }, spec }) => {
      const claims = namesOf(spec.volumeClaimTemplates ?? []).map((claim) => ({ name: claim, emptyDir: {} }));
      const pod = { ...spec.template.spec, volumes: [...claims, ...spec.template.spec.volumes] };
      return { apiVersion: 'v1', kind: 'Pod', metadata: { ...spec.template.metadata, name }, spec: pod };
    });
    await shell(`kubectl label namespace holdfast pod-security.kubernetes.io/enforce=restricted
      kubectl --namespace holdfast create --dry-run=server -f '${writeList(pods)}'`);
    await upgrade(EXAMPLES);
    expect(namesOf(await stored('deployments,statefulsets'))).toEqual(['holdfast', 'holdfast-sink']);
  });

  it('accepts the pods of a restore', async () => {
    await shell(
      'helm install third deploy/helm --namespace holdfast --set restore.enabled=true,tls.enabled=true,etcd.tls.enabled=true',
    );
    expect(namesOf(await stored('pods'))).toEqual(['third-holdfast-restore']);
  });

  it('accepts a second release with the remaining values', async () => {
    await shell(`helm install second deploy/helm --namespace holdfast ${valueFlags([PLAIN, OTHER_VALUES])}`);
    expect(find(await stored('services'), 'Service', 'second-holdfast').spec.type).toBe('LoadBalancer');
  });

  it('has a Job that creates one cluster, whatever is installed, corrected, synced or rolled back', () =>
    rehearseInitJobs(
      shell,
      server!,
      dirname(write('', 'init/log')),
      valueFlags([PLAIN]),
      blocksOf('Operate', 'sh')[0],
    ));

  it('accepts the kustomize variant', async () => {
    await shell(`helm uninstall holdfast --namespace holdfast\n${blocksOf('Kustomize', 'sh').join('')}`);
    expect(namesOf(await stored('statefulsets'))).toEqual(expect.arrayContaining(['etcd-s0', 'etcd-s1']));
    const names = await shell(`${/`(NAMES=[^`]+)`/.exec(PAGE)![1]}; echo -n $NAMES`);
    const { data } = (await stored('configmaps')).find(({ metadata }) => metadata.name.startsWith('shards-'));
    expect(names.split(',').map((name) => `${name.replace('DNS:', 'https://')}:2379`)).toEqual(
      parse(data['shards.yaml']).shards.flatMap(({ endpoints }: any) => endpoints),
    );
  });

  it("rejects turning on TLS for kustomize's running etcd", async () => {
    await shell(`cp -rL deploy/kubernetes plain
      sed -i 's|, ../etcd-tls||' plain/with-etcd/kustomization.yaml
      kubectl --namespace holdfast delete statefulset etcd-s0 etcd-s1
      kubectl apply -k plain/with-etcd`);
    await expect(shell(blocksOf('Kustomize', 'sh').join(''))).rejects.toMatchObject({
      stderr: expect.stringMatching(/StatefulSet.* "etcd-s0" is invalid/),
    });
    expect(JSON.stringify(find(await stored('statefulsets'), 'StatefulSet', 'etcd-s0').spec)).not.toContain(
      'https',
    );
  });
});
