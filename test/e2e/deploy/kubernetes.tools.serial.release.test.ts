/** Builds every variant of deploy/kubernetes and checks that its parts fit each other and Holdfast. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { readSettings } from '../../../src/platform/config/settings.ts';
import { readShardsFile } from '../../../src/platform/config/shards.ts';
import { ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { selfSigned } from '../../../harness/servers/self-signed.ts';
import { type Kustomize, provideKustomize } from './kustomize.ts';
import { environmentOf, find, matches, podsAdmittedBy, podsOf } from './manifests.ts';
import { provideSchemas, type Validate } from './schemas.ts';
import { STOP_SECONDS_MAX } from './stop-time.ts';

/** The secrets that users create themselves, as docs/operating/kubernetes.md describes. */
const SECRETS = ['holdfast', 'holdfast-tls', 'holdfast-etcd-tls'];

const deployed = (path: string): string => readFileSync(join(ROOT, 'deploy', path), 'utf8');

let build: Kustomize;
let validate: Validate | undefined;
let folder: Awaited<ReturnType<typeof temporaryFolder>>;

beforeAll(async () => {
  build = await provideKustomize();
  validate = await provideSchemas();
  folder = await temporaryFolder();
});
afterAll(() => folder.remove());

/** Builds an overlay with components, as a user would write it. */
async function overlay(base: string, components: readonly string[]): Promise<any[]> {
  const own = join(folder.path, 'overlay');
  mkdirSync(own, { recursive: true });
  const pathTo = (name: string): string => relative(own, join(ROOT, 'deploy/kubernetes', name));
  const lines = { resources: [pathTo(base)], components: components.map(pathTo) };
  writeFileSync(join(own, 'kustomization.yaml'), JSON.stringify(lines));
  return build(own);
}

describe.each([
  ['with-etcd', []],
  ['outside-etcd', []],
  ['outside-etcd', ['aws']],
  ['with-etcd', ['aws', 'tls', 'scale-by-rate']],
] as const)('deploy/kubernetes/%s with %j', (base, components) => {
  let manifests: any[];
  beforeAll(async () => {
    manifests = await overlay(base, components);
  });

  it('matches the Kubernetes schemas', async ({ skip }) => {
    if (validate === undefined) return skip('there is no pip');
    const files = manifests.map((manifest, i) => {
      const file = join(folder.path, `manifest-${i}.json`);
      writeFileSync(file, JSON.stringify(manifest));
      return file;
    });
    await validate(files);
  });

  it('has selectors that find pods', () => {
    const labels = podsOf(manifests).map((one) => one.spec.template.metadata.labels);
    const selectors = manifests.flatMap(({ kind, metadata, spec }) => {
      const selector =
        kind === 'Service' ? spec.selector : (spec?.selector?.matchLabels ?? spec?.podSelector?.matchLabels);
      return selector === undefined ? [] : [[`${kind} ${metadata.name}`, selector] as const];
    });
    expect(selectors.length).toBeGreaterThan(3);
    const lost = selectors.filter(([, selector]) => !labels.some((one) => matches(selector, one)));
    expect(lost).toEqual([]);
    // A shard's service, budget and policy must not find the members of another one.
    const own = selectors.filter(([name]) => name.includes('etcd-s0'));
    for (const [, selector] of own) expect(labels.filter((one) => matches(selector, one))).toHaveLength(1);
  });

  it('mounts only volumes that exist', () => {
    for (const { spec } of podsOf(manifests)) {
      for (const { configMap, secret } of spec.template.spec.volumes ?? []) {
        if (configMap !== undefined) expect(find(manifests, 'ConfigMap', configMap.name)).toBeDefined();
        if (secret !== undefined) expect(SECRETS).toContain(secret.secretName);
      }
    }
  });

  it('gives Holdfast settings that it accepts', () => {
    const [container] = find(manifests, 'Deployment', 'holdfast').spec.template.spec.containers;
    const environment = environmentOf(container, { 'status.podIP': '10.1.2.3' });
    const secrets = join(folder.path, 'secrets');
    mkdirSync(secrets, { recursive: true });
    writeFileSync(join(secrets, 'cluster-key'), 'a secret of the cluster');
    const here = (text: string): string => text.replace('/etc/holdfast/secrets', secrets);
    const entries = Object.entries({ HOLDFAST_HOST: '0.0.0.0', ...environment });
    const settings = readSettings({}, Object.fromEntries(entries.map(([name, text]) => [name, here(text)])));
    expect(settings).toMatchObject({ advertise: '10.1.2.3:7420', log: 'json', workers: 1 });
    expect(settings.tls).toBeDefined();
    const mounted = container.volumeMounts.map(({ mountPath }: any) => `${mountPath}/`);
    const files = Object.values(environment).filter((text) => text.startsWith('/'));
    for (const file of files) expect(mounted.some((path: string) => file.startsWith(path))).toBe(true);
  });

  it('is probed and scraped over TLS, and has no setting or volume twice', () => {
    const { containers, volumes } = find(manifests, 'Deployment', 'holdfast').spec.template.spec;
    const [{ startupProbe, livenessProbe, readinessProbe, env, volumeMounts }] = containers;
    for (const { httpGet } of [startupProbe, livenessProbe, readinessProbe])
      expect(httpGet).toMatchObject({ scheme: 'HTTPS', port: 'http' });
    expect(JSON.stringify(manifests)).not.toContain('healthcheck-protocol":"http"');
    expect(parse(deployed('kubernetes/pod-monitor.yaml')).spec.podMetricsEndpoints[0].scheme).toBe('https');
    for (const list of [env, volumes, volumeMounts])
      expect(new Set(list.map(({ name }: any) => name)).size).toBe(list.length);
  });

  it('scales by a metric of prometheus-adapter only when asked to', () => {
    const { metrics } = find(manifests, 'HorizontalPodAutoscaler', 'holdfast').spec;
    const custom = metrics
      .filter(({ type }: any) => type !== 'Resource')
      .map(({ pods }: any) => pods.metric.name);
    const offered = parse(deployed('kubernetes/prometheus-adapter.yaml')).rules.custom.map(
      ({ name }: any) => name.as,
    );
    expect(custom).toEqual(components.some((one) => one === 'scale-by-rate') ? offered : []);
  });

  it('is scraped as the job that HoldfastDown selects', () => {
    const { labels } = find(manifests, 'Deployment', 'holdfast').spec.template.metadata;
    const { selector, jobLabel } = parse(deployed('kubernetes/pod-monitor.yaml')).spec;
    expect(matches(selector.matchLabels, labels)).toBe(true);
    const rules = parse(deployed('prometheus/alerts.yml')).groups.flatMap((group: any) => group.rules);
    expect(rules.find(({ alert }: any) => alert === 'HoldfastDown').expr).toContain(
      `job="${labels[jobLabel]}"`,
    );
  });

  it('stops a process only after it has drained', () => {
    const { spec } = find(manifests, 'Deployment', 'holdfast').spec.template;
    const pause = spec.containers[0].lifecycle.preStop.sleep.seconds;
    expect(spec.terminationGracePeriodSeconds).toBeGreaterThanOrEqual(pause + STOP_SECONDS_MAX);
  });

  it('has a shards file with the addresses of the members', async () => {
    const path = join(folder.path, 'shards.yaml');
    const config = manifests.find((one) => one.kind === 'ConfigMap');
    const { key, cert } = await selfSigned('holdfast');
    for (const [name, text] of Object.entries({ 'ca.crt': cert, 'tls.crt': cert, 'tls.key': key }))
      writeFileSync(join(folder.path, name), text);
    writeFileSync(path, config.data['shards.yaml'].replaceAll('/etc/holdfast/etcd', folder.path));
    const { shards } = readShardsFile(path);
    const members = manifests
      .filter(({ kind }) => kind === 'StatefulSet')
      .map(({ metadata, spec }) =>
        Array.from(
          { length: spec.replicas },
          (_, i) => `https://${metadata.name}-${i}.${spec.serviceName}:2379`,
        ),
      );
    if (members.length > 0) expect(shards.map(({ endpoints }) => endpoints)).toEqual(members);
  });
});

it('has a Job for holdfast slo that matches the Kubernetes schemas', async ({ skip }) => {
  if (validate === undefined) return skip('there is no pip');
  await validate([join(ROOT, 'deploy/kubernetes/slo-job.yaml')]);
});

it('starts etcd members with matching peer URLs', async () => {
  const manifests = await build('deploy/kubernetes/with-etcd');
  for (const { metadata, spec } of manifests.filter(({ kind }) => kind === 'StatefulSet')) {
    const [container] = spec.template.spec.containers;
    const pod = {
      'metadata.name': `${metadata.name}-1`,
      "metadata.labels['holdfast-shard']": spec.template.metadata.labels['holdfast-shard'],
    };
    const environment = environmentOf(container, pod);
    const command: string = container.command
      .join(' ')
      .replaceAll(/\$\((\w+)\)/g, (_: string, name: string) => environment[name]);
    const own = /--initial-advertise-peer-urls=(\S+)/.exec(command)![1];
    expect(own).toBe(`https://${metadata.name}-1.${spec.serviceName}:2380`);
    expect(/--initial-cluster=(\S+)/.exec(command)![1].split(',')[1]).toBe(`${metadata.name}-1=${own}`);
  }
});

it("admits Holdfast and the shard's own members to etcd, and no other pods", async () => {
  const manifests = await build('deploy/kubernetes/with-etcd');
  const policy = find(manifests, 'NetworkPolicy', 'etcd-s1');
  expect(podsAdmittedBy(policy, manifests, 'client')).toEqual(['holdfast', 'etcd-s1']);
});
