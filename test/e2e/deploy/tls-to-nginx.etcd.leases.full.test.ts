/** The supplied nginx and HAProxy files verify the certificates of `holdfast cluster`, once their comments are followed. */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { nginxMissing, startNginx } from '../../../harness/servers/nginx.ts';
import { createCluster } from '../../../src/cli/cluster/cluster-folder.ts';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { haproxyConfig } from '../../../src/cli/dev/servers/haproxy.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { poll, startServer } from '../../../src/cli/dev/servers/supervisor.ts';
import { useFolder } from '../../folder.ts';
import { haproxyMissing } from '../../servers/missing/haproxy.ts';

const ADDRESSES = ['m1=10.0.0.1', 'm2=10.0.0.2', 'm3=10.0.0.3'];
const HOST_NAMES = ['m1=one.example', 'm2=two.example', 'm3=three.example'];
const folder = useFolder();

async function create(machines: readonly string[]): Promise<string> {
  const out = mkdtempSync(join(folder, 'cluster-'));
  await createCluster(machines, { out }, Date.now());
  return out;
}

/** Starts a server on loopback with the machine's certificate, which responds with the machine's name. */
async function serve(out: string, name: string): Promise<number> {
  const pem = readFileSync(join(out, name, 'server.pem'));
  const server = createServer({ cert: pem, key: pem }, (_, response) => response.end(name));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}

async function nginx(ports: readonly number[], ca: string): Promise<string> {
  const started = await startNginx({ folder, ports, ca });
  onTestFinished(() => started.stop());
  return started.url;
}

async function haproxy(ports: readonly number[], ca: string): Promise<string> {
  const [port] = await freePorts(1);
  const backends = ports.map((one) => ({ name: `p${one}`, port: one }));
  const config = join(folder, `haproxy-${port}.cfg`);
  writeFileSync(
    config,
    haproxyConfig(port, backends)
      .replace('# default-server', 'default-server')
      .replace('/etc/haproxy/holdfast-ca.crt', ca),
  );
  const { path } = await provideProgram('haproxy');
  const url = `http://127.0.0.1:${port}`;
  const server = await startServer({
    name: 'HAProxy',
    log: `${config}.log`,
    prepare: () => ({ command: path, args: ['-db', '-f', config] }),
    isReady: async () => (await poll(`${url}/v1/peer`)).status === 404,
  });
  onTestFinished(() => server.kill());
  return url;
}

describe.for([
  ['nginx', nginx, nginxMissing],
  ['HAProxy', haproxy, haproxyMissing],
] as const)('%s', ([, start, isMissing]) => {
  test.skipIf(isMissing).for([[ADDRESSES], [HOST_NAMES]])('reaches each of %j', async ([machines]) => {
    const out = await create(machines);
    const ports = await Promise.all(['m1', 'm2', 'm3'].map((name) => serve(out, name)));
    const url = await start(ports, join(out, 'ca.crt'));
    const reached = new Set<string>();
    await until(async () => {
      reached.add(await (await fetch(`${url}/v1/caller`)).text());
      expect([...reached]).toEqual(expect.arrayContaining(['m1', 'm2', 'm3']));
    });
  });

  test.skipIf(isMissing)('rejects a machine of another cluster', async () => {
    const url = await start(
      [await serve(await create(ADDRESSES), 'm1')],
      join(await create(ADDRESSES), 'ca.crt'),
    );
    expect((await fetch(`${url}/v1/caller`)).status).toBeOneOf([502, 503]);
  });
});
