/**
 * Follows "Replace an etcd member" and "Restore" of docs/operating/kubernetes.md without a kubelet: the chart's
 * containers run as local processes, with folders for volumes and loopback ports for the pods' names.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { Agent, fetch } from 'undici';
import { expect, onTestFinished } from 'vitest';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { HttpClient } from '../http.ts';
import { ROOT, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { environmentOf, find } from './manifests.ts';
import { until } from '../../../harness/patience.ts';

const SHARD = 'holdfast-etcd-s0';
const MEMBERS = [0, 1, 2].map((i) => `${SHARD}-${i}`);
const TLS_FILES = ['ca.crt', 'tls.crt', 'tls.key'];

const etcdPodOf = (manifests: readonly any[]): any =>
  find(manifests, 'StatefulSet', SHARD).spec.template.spec;

class LocalPods {
  manifests: readonly any[] = [];
  readonly folder: string;
  private readonly ports: readonly number[];
  private readonly kills = new Map<string, () => Promise<unknown>>();

  constructor(folder: string, ports: readonly number[]) {
    this.folder = folder;
    this.ports = ports;
  }

  addressOf(pod: string, port: number): string {
    return `127.0.0.1:${this.ports[3 * MEMBERS.indexOf(pod) + port - 2379]}`;
  }

  /** Sends the readiness probe, without a certificate, as the kubelet does. */
  async isReady(pod: string): Promise<boolean> {
    const [{ ports, readinessProbe }] = etcdPodOf(this.manifests).containers;
    const { port, path } = readinessProbe.httpGet;
    const { containerPort } = ports.find(({ name }: any) => name === port);
    return (await fetch(`http://${this.addressOf(pod, containerPort)}${path}`)).ok;
  }

  /** Resolves with the exit code and the output. */
  run(pod: string, container: any): Promise<string> {
    const fields = { 'metadata.name': pod, "metadata.labels['holdfast-shard']": SHARD };
    const variables = {
      HOLDFAST_DATA: '/data',
      ...environmentOf({ env: [], ...container }, fields),
    } as Record<string, string>;
    for (const { configMapRef } of container.envFrom ?? [])
      Object.assign(variables, find(this.manifests, 'ConfigMap', configMapRef.name)?.data);
    const local = (text: string): string =>
      text
        .replaceAll(/\$\((\w+)\)/g, (_, name: string) => variables[name])
        .replaceAll('0.0.0.0', `${pod}.${SHARD}`)
        .replaceAll(/(?<=:\/\/)([\w-]+)\.[\w-]+:(\d+)/g, (_, name: string, port: string) =>
          this.addressOf(name, Number(port)),
        )
        .replaceAll(/(?<![\w/])\/(data|snapshot|backups|etc)\b/g, (path) => join(this.folder, pod, path));
    for (const { name, mountPath } of container.volumeMounts) {
      mkdirSync(local(mountPath), { recursive: true });
      if (name === 'etcd')
        for (const file of TLS_FILES) cpSync(join(this.folder, file), local(`${mountPath}/${file}`));
      if (name === 'shards')
        writeFileSync(
          local(`${mountPath}/shards.yaml`),
          local(find(this.manifests, 'ConfigMap', 'holdfast-shards').data['shards.yaml']),
        );
    }
    const env = Object.fromEntries(Object.entries(variables).map(([name, text]) => [name, local(text)]));
    const [program, ...args] = container.command.map(local);
    const child = spawn(program, args, {
      cwd: local(container.workingDir ?? '/data'),
      env: { ...env, PATH: `${this.folder}:${process.env['PATH']}` },
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
    const ended = once(child, 'close').then(([code]) => `${code} ${output}`);
    this.kills.set(pod, () => {
      child.kill('SIGKILL');
      return ended;
    });
    return ended;
  }

  async kill(pods: readonly string[] = [...this.kills.keys()]): Promise<void> {
    await Promise.all(pods.map((pod) => this.kills.get(pod)!()));
  }

  async startMember(pod: string): Promise<void> {
    const { initContainers = [], containers } = etcdPodOf(this.manifests);
    for (const container of initContainers) expect(await this.run(pod, container)).toMatch(/^0 /);
    expect(await Promise.race([this.run(pod, containers[0]), until(() => this.isReady(pod))])).toBe(true);
  }
}

/**
 * @param folder has the entries of etcd's TLS secret
 * @param startsWithTls otherwise the restore turns TLS on
 */
export async function rehearseRecovery(
  render: (values: string[]) => Promise<any[]>,
  folder: string,
  startsWithTls: boolean,
): Promise<void> {
  const programs = {
    etcd: (await provideProgram('etcd')).path,
    etcdutl: (await provideTool('etcdutl')).path,
    holdfast: join(ROOT, 'dist/cli/main.js'),
  };
  for (const [name, path] of Object.entries(programs))
    if (isAbsolute(path)) symlinkSync(path, join(folder, name));
  const pods = new LocalPods(folder, await freePorts(9));
  onTestFinished(() => pods.kill());
  const common = `{ etcd: { shards: 1, tls: { enabled: ${startsWithTls} } }, backup: { enabled: true, keep: 2 } }`;
  const upgrade = async (values: string): Promise<any[]> => (pods.manifests = await render([common, values]));
  const serve = async (name: string) => {
    // Only writes the volumes of the server's pod.
    const [container] = find(pods.manifests, 'Deployment', 'holdfast').spec.template.spec.containers;
    await pods.run(name, { volumeMounts: container.volumeMounts, command: ['true'] });
    const server = await startHoldfast({
      folder: join(folder, name),
      args: ['--shards', join(folder, name, 'etc/holdfast/shards/shards.yaml')],
    });
    onTestFinished(() => server.kill());
    return { server, http: new HttpClient(server.url) };
  };

  const installed = await upgrade('{}');
  await Promise.all(MEMBERS.map((pod) => pods.startMember(pod)));
  const before = await serve('before');
  await before.http.acquire('saved', { ttlMs: 600_000 });
  const backup = await makeBackup(pods);
  const lost = (await before.http.acquire('lost', { ttlMs: 1_000 })).body;
  await before.server.stop();

  // A changed pod would restart the healthy members.
  expect(etcdPodOf(await upgrade('etcd: { initialClusterState: existing }'))).toEqual(etcdPodOf(installed));
  await replaceMember(pods, startsWithTls ? 'https' : 'http');

  await upgrade('{ restore: { enabled: true }, etcd: { tls: { enabled: true } } }');
  await restore(pods, backup);
  const { http } = await serve('after');
  expect((await http.get('saved')).body.held).toBe(true);
  expect((await http.acquire('lost')).body.fencingToken).toBeGreaterThan(lost.fencingToken);
}

async function makeBackup(pods: LocalPods): Promise<string> {
  const volume = join(pods.folder, 'backup/backups');
  const [oldest, kept, unfinished] = [1, 2, 3].map((day) => `2020010${day}T000000Z`);
  for (const name of [oldest, kept, unfinished, 'other']) {
    mkdirSync(join(volume, name), { recursive: true });
    if (name !== unfinished) writeFileSync(join(volume, name, 'SHA256SUMS'), '');
  }
  const [container] = find(pods.manifests, 'CronJob', 'holdfast-backup').spec.jobTemplate.spec.template.spec
    .containers;
  expect(await pods.run('backup', container)).toMatch(/^0 /);
  const names = readdirSync(volume);
  expect(names).toEqual([kept, unfinished, expect.stringMatching(/Z$/), 'other']);
  return names[2];
}

async function replaceMember(pods: LocalPods, scheme: string): Promise<void> {
  const [healthy, , lost] = MEMBERS;
  const [ca, cert, key] = TLS_FILES.map((file) => readFileSync(join(pods.folder, file)));
  const dispatcher = new Agent({ allowH2: false, connect: { ca, cert, key } });
  const member = (verb: string, body: object): Promise<any> =>
    until(async () => {
      const response = await fetch(`${scheme}://${pods.addressOf(healthy, 2379)}/v3/cluster/member/${verb}`, {
        dispatcher,
        method: 'POST',
        body: JSON.stringify(body),
      });
      expect(response.status).toBe(200);
      return response.json();
    });
  const { ID } = (await member('list', {})).members.find(({ name }: any) => name === lost);
  await pods.kill([lost]);
  // etcd never responds to a change that it has forwarded to a dead leader.
  await until(() => pods.isReady(healthy));
  await member('remove', { ID });
  rmSync(join(pods.folder, lost), { recursive: true });
  // The new pod may start before it has been added.
  expect(await pods.run(lost, etcdPodOf(pods.manifests).containers[0])).toMatch(/^1 /);
  await member('add', { peerURLs: [`${scheme}://${pods.addressOf(lost, 2380)}`] });
  await pods.startMember(lost);
}

async function restore(pods: LocalPods, backup: string): Promise<void> {
  await pods.kill(MEMBERS);
  const started = Promise.all(MEMBERS.map((pod) => pods.startMember(pod)));
  const snapshot = readFileSync(join(pods.folder, 'backup/backups', backup, 's0.db'));
  const send = (pod: string, bytes: Uint8Array): void => {
    writeFileSync(join(pods.folder, pod, 'snapshot/db'), bytes);
    writeFileSync(join(pods.folder, pod, 'snapshot/complete'), '');
  };
  const has = (path: string): boolean => existsSync(join(pods.folder, MEMBERS[0], path));
  for (const damaged of [snapshot.subarray(0, -4_128), Buffer.alloc(0), snapshot.with(99, ~snapshot[99])]) {
    send(MEMBERS[0], damaged);
    await until(() => !has('snapshot/db') || has('data/replaced'));
    expect(has('data/replaced')).toBe(false);
  }
  for (const pod of MEMBERS) send(pod, snapshot);
  await started;
  expect(has('data/replaced/member')).toBe(true);
  // A second restore keeps what the first has replaced.
  writeFileSync(join(pods.folder, MEMBERS[0], 'data/replaced/original'), '');
  await pods.kill(MEMBERS);
  const restarted = Promise.all(MEMBERS.map((pod) => pods.startMember(pod)));
  for (const pod of MEMBERS) send(pod, snapshot);
  await restarted;
  expect(has('data/replaced/original')).toBe(true);
  const [container] = find(pods.manifests, 'Pod', 'holdfast-restore').spec.containers;
  const command = ['holdfast', 'shards', 'restore', backup, '--accept-two-holders'];
  expect(await pods.run('backup', { ...container, command })).toMatch(/^0 /);
}
