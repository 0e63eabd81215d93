/**
 * Runs the command of etcd's unit with the files of a cluster that was set up by hand, by the guide of 0.13.0. A
 * machine is a folder with its own loopback ports.
 */
import { execFileSync, spawn } from 'node:child_process';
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
import { MACHINES, START_ETCD } from '../../../harness/guide.ts';

const folder = useFolder();

const CONFIGURE = `exec 2>/dev/null
  openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=etcd-ca -keyout ca.key -out ca.crt
  openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=holdfast -keyout tls.key -out tls.crt \\
    -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1
  for name in m1 m2 m3; do
    mkdir $name
    printf '%s\\n' NAME=$name {ADDRESS,M1,M2,M3}=127.0.0.1 SCHEME=https ETCD_LISTEN_METRICS_URLS= \\
      ETCD_{,PEER_}{CLIENT_CERT_AUTH=true,TRUSTED_CA_FILE=$PWD/ca.crt,CERT_FILE=$PWD/tls.crt,KEY_FILE=$PWD/tls.key} \\
      > $name/etcd.env
  done
  echo "shards: [{ name: s0, engine: etcd, endpoints: '$ENDPOINTS', tls: { ca: ca.crt, cert: tls.crt, key: tls.key } }]" \\
    > shards.yaml`;

test.skipIf(etcdMissing)(
  'the unit starts an etcd that serves only clients with its certificate, and can replace a member',
  async () => {
    const ports = await freePorts(6);
    const on = (machine: number, script: string): string =>
      script
        .replace('exec etcd', 'exec "$HOLDFAST_ETCD"')
        .replaceAll(/\/etc\/holdfast|\/var\/lib/g, join(folder, `m${machine}`))
        .replaceAll(/\}:(2379|2380)/g, (_, port, at, text) => {
          const member = /M(\d)$/.exec(text.slice(0, at))?.[1] ?? machine;
          return `}:${ports[2 * (Number(member) - 1) + (port - 2379)]}`;
        });
    const endpoints = MACHINES.map((machine) => `https://127.0.0.1:${ports[2 * (machine - 1)]}`);
    execFileSync('bash', ['-ec', CONFIGURE], {
      cwd: folder,
      env: { ...process.env, ENDPOINTS: endpoints.join() },
    });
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

    const server = await startHoldfast({ folder, args: ['--shards', join(folder, 'shards.yaml')] });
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
