/**
 * Runs the commands of "Three machines" in docs/operating/deploy.md, and the command of etcd's unit. A machine is
 * a folder with its own loopback ports.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Agent, fetch } from 'undici';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { HttpClient } from '../http.ts';
import { useFolder } from '../../folder.ts';
import { until } from '../../../harness/patience.ts';
import { startHoldfast } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { configureMachines, inFolder, MACHINES, START_ETCD } from '../../../harness/guide.ts';

const folder = useFolder();

test.skipIf(etcdMissing)(
  'the guide sets up an etcd that serves only clients with its certificate, and can replace a member',
  async () => {
    const ports = await freePorts(6);
    const on = (machine: number, script: string): string =>
      inFolder(folder, () => '127.0.0.1')(machine, script)
        .replaceAll('${ADDRESS}', `$M${machine}`)
        .replaceAll(
          /\$\{?M(\d)\}?:(2379|2380)/g,
          (_, i, port) => `127.0.0.1:${ports[2 * (i - 1) + (port - 2379)]}`,
        );
    await configureMachines(folder, on);
    const startMember = (machine: number): (() => Promise<void>) => {
      const etcd = spawn('bash', ['-ec', on(machine, START_ETCD)], { stdio: 'ignore' });
      const ended = once(etcd, 'exit');
      const kill = async (): Promise<void> => {
        etcd.kill('SIGKILL');
        await ended;
      };
      onTestFinished(kill);
      return kill;
    };
    const [, , killThird] = MACHINES.map(startMember);

    const server = await startHoldfast({ folder, args: ['--shards', join(folder, 'm3/shards.yaml')] });
    onTestFinished(() => server.kill());
    expect((await new HttpClient(server.url).acquire('hello')).status).toBe(201);
    const [ca, cert, key] = ['ca.crt', 'tls.crt', 'tls.key'].map((name) => readFileSync(join(folder, name)));
    for (const port of ports) {
      const get = (connect: Agent.Options['connect'] & object) =>
        fetch(`https://127.0.0.1:${port}/version`, { dispatcher: new Agent({ allowH2: false, connect }) });
      await until(async () => (await get({ ca, cert, key })).ok);
      await expect(get({ ca })).rejects.toThrow('fetch failed');
    }

    const dispatcher = new Agent({ allowH2: false, connect: { ca, cert, key } });
    const call = (port: number, path: string, body?: object): Promise<any> =>
      until(async () => {
        const request = { dispatcher, ...(body && { method: 'POST', body: JSON.stringify(body) }) };
        const response = await fetch(`https://127.0.0.1:${port}${path}`, request);
        return response.ok && response.json();
      });
    await call(ports[4], '/health');
    const { members } = await call(ports[0], '/v3/cluster/member/list', { linearizable: true });
    const { ID, peerURLs } = members.find(({ name }: any) => name === 'm3');
    await killThird();
    // etcd never responds to a change that it has forwarded to a dead leader.
    await call(ports[0], '/health');
    await call(ports[0], '/v3/cluster/member/remove', { ID });
    await call(ports[0], '/v3/cluster/member/add', { peerURLs });
    await call(ports[2], '/health');
    rmSync(join(folder, 'm3/holdfast-etcd'), { recursive: true });
    const printedByEtcdctl = [
      'ETCD_NAME="m3"',
      `ETCD_INITIAL_CLUSTER="${members.map((one: any) => `${one.name}=${one.peerURLs}`)}"`,
      `ETCD_INITIAL_ADVERTISE_PEER_URLS="${peerURLs}"`,
      'ETCD_INITIAL_CLUSTER_STATE="existing"',
    ];
    appendFileSync(join(folder, 'm3/etcd.env'), printedByEtcdctl.join('\n'));
    startMember(3);
    expect(await call(ports[4], '/health')).toMatchObject({ health: 'true' });
  },
);
