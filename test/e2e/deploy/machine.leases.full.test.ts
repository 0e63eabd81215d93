/** Checks the Docker Compose files and the systemd units of deploy/. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { ETCD_SETTINGS } from '../../../src/cli/dev/servers/etcd.ts';
import { readSettings } from '../../../src/platform/config/settings.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { STOP_SECONDS_MAX } from './stop-time.ts';

const textOf = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

it("starts Holdfast's unit after etcd's, but without waiting for a quorum", () => {
  const unit = textOf('deploy/systemd/holdfast-etcd.service');
  expect(unit).toMatch(/^Before=holdfast\.service$/m);
  expect(unit).toMatch(/^Type=exec$/m);
});

it.each([
  [undefined, 78],
  ['tls', 78],
  ['http', 0],
  ['https', 0],
])("etcd's unit with SCHEME=%s begins with the exit code %i", (SCHEME, code) => {
  const unit = textOf('deploy/systemd/holdfast-etcd.service');
  expect(unit).not.toMatch(/^Environment=.*SCHEME/m);
  const [, script] = /^ExecStartPre=\/bin\/sh -c '(.*)'$/m.exec(unit)!;
  const { status, stderr } = spawnSync('sh', ['-c', script.split('$$').join('$')], {
    env: { SCHEME },
    encoding: 'utf8',
  });
  expect([status, stderr.includes('needs SCHEME=http')]).toEqual([code, code !== 0]);
});

it.each([
  ['deploy/systemd/holdfast.service', /^TimeoutStopSec=(\d+)$/m],
  ['deploy/compose.yaml', /^ +stop_grace_period: (\d+)s$/m],
  ['Dockerfile', /docker run --stop-timeout (\d+)/],
  ['docs/operating/deploy.md', /docker run .*--stop-timeout (\d+)/],
])('%s waits for the slowest stop', (file, setting) => {
  expect(Number(setting.exec(textOf(file))![1])).toBeGreaterThanOrEqual(STOP_SECONDS_MAX);
});

it.each([
  ['deploy/systemd/holdfast-etcd.service', 1],
  ['deploy/compose.yaml', 2],
  ['deploy/kubernetes/etcd/etcd.yaml', 1],
  ['deploy/helm/shared/etcd.yaml', 1],
])('%s starts each etcd with the settings of holdfast up', (file, members) => {
  for (const [name, value] of ETCD_SETTINGS) {
    const values = [...textOf(file).matchAll(new RegExp(`--${name}=(\\w+)`, 'g'))].map((match) => match[1]);
    expect(values, name).toEqual(Array(members).fill(value));
  }
});

it('recommends the settings of holdfast up', () => {
  const table = textOf('docs/operating/etcd.md').match(/^\|.*/gm)!.join('\n');
  for (const [name, value] of ETCD_SETTINGS) expect(table).toContain(`\`--${name}=${value}\``);
});

it('gives a pod the default stop timeout', () => {
  expect(textOf('deploy/kubernetes/base/holdfast.yaml')).toContain(
    `HOLDFAST_STOP_TIMEOUT, value: ${readSettings({}, {}).stopTimeoutMs / 1_000}s`,
  );
});

describe('the files of Docker Compose', () => {
  const files = ['compose.yaml', 'compose.observe.yaml'].map((name) =>
    parse(textOf(`deploy/${name}`), { merge: true }),
  );
  const services = Object.assign({}, ...files.toReversed().map((file) => file.services));
  const volumes = Object.assign({}, ...files.map((file) => file.volumes));

  it('mounts only existing files and declared volumes', () => {
    const sources = Object.values<any>(services)
      .flatMap((service) => service.volumes ?? [])
      .map((volume: string) => volume.split(':')[0]);
    const isThere = (source: string): boolean =>
      source.startsWith('.') ? existsSync(join(ROOT, 'deploy', source)) : source in volumes;
    expect(sources.filter((source) => !isThere(source))).toEqual([]);
    expect(Object.keys(volumes).filter((name) => !sources.includes(name))).toEqual([]);
  });

  it('gives Holdfast settings that it accepts', () => {
    const ports = ['p0', 'p1', 'p2'].map((name) => {
      const environment = Object.entries(services[name].environment).map(([key, value]) => [
        key,
        String(value),
      ]);
      return readSettings({}, Object.fromEntries(environment)).port;
    });
    expect(ports).toEqual([7421, 7422, 7423]);
  });

  it('builds the image once, before any service that uses it', () => {
    const users = Object.entries<any>(services).filter(([, { image }]) => image === 'holdfast');
    const builders = users.filter(([, { build }]) => build !== undefined).map(([name]) => name);
    expect(builders).toHaveLength(1);
    for (const [, service] of users.filter(([name]) => name !== builders[0])) {
      expect(service).toMatchObject({ pull_policy: 'never', depends_on: builders });
    }
  });

  it('gives HAProxy a working directory that its user owns', () => {
    const { user, tmpfs, working_dir: path } = services.haproxy;
    const [uid, gid] = user.split(':');
    expect(tmpfs).toEqual([`${path}:uid=${uid},gid=${gid}`]);
  });

  it('names a version of each image and plugin', () => {
    const images = Object.values<any>(services).map(({ image }) => image);
    expect(images.filter((image) => !/:v?\d/.test(image) && image !== 'holdfast')).toEqual([]);
    for (const plugin of services.grafana.environment.GF_PLUGINS_PREINSTALL.split(',')) {
      expect(plugin).toMatch(/@\d+\.\d+\.\d+$/);
    }
  });
});
