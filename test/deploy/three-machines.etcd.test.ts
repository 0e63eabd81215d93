/**
 * Runs the commands of "Three machines" in docs/operating/deploy.md, and the command of etcd's unit. A machine is
 * a folder with its own loopback ports.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Agent, fetch } from 'undici';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { HttpClient } from '../e2e/http.ts';
import { useFolder } from '../folder.ts';
import { until } from '../patience.ts';
import { ROOT, startHoldfast } from '../servers/holdfast.ts';
import { etcdMissing } from '../servers/missing/etcd.ts';

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const SECTION = read('docs/operating/deploy.md').split('## Three machines')[1];
const [ON_EACH, ON_FIRST] = SECTION.match(/(?<=```sh\n)[^`]+/g)!;
const [, START] = /^ExecStart=\S+ etcd (.*?[^\\])$/ms.exec(read('deploy/systemd/holdfast-etcd.service'))!;
const folder = useFolder();

test.skipIf(etcdMissing)(
  'the guide sets up an etcd that serves only clients with its certificate',
  async () => {
    const ports = await freePorts(6);
    const on = (machine: number, script: string): string =>
      `NAME=m${machine} ADDRESS=127.0.0.1 M1=127.0.0.1 M2=127.0.0.1 M3=127.0.0.1 PATH="${folder}:$PATH"\n` +
      script
        .replaceAll(/sudo (-u holdfast )?|-o holdfast /g, '')
        .replaceAll('${ADDRESS}', `$M${machine}`)
        .replaceAll(
          /\$\{?M(\d)\}?:(2379|2380)/g,
          (_, i, port) => `127.0.0.1:${ports[2 * (i - 1) + (port - 2379)]}`,
        )
        .replaceAll(/\/etc\/holdfast|\/var\/lib/g, join(folder, `m${machine}`));
    const shell = (script: string) =>
      promisify(execFile)('bash', ['-eo', 'pipefail', '-c', script], { cwd: folder });
    symlinkSync(join(ROOT, 'dist/cli/main.js'), join(folder, 'holdfast'));

    // The lines before it download etcd.
    const [configure] = /^sudo install.*/ms.exec(ON_EACH)!;
    const [, create, send, receive] = /(.*)for machine.*?\n(.*)\| ssh \$machine (.*)done/s.exec(ON_FIRST)!;
    for (const machine of [1, 2, 3]) await shell(on(machine, configure));
    await shell(on(1, create));
    for (const machine of [2, 3]) await shell(`(${on(1, send)}) | (${on(machine, receive)})`);
    for (const machine of [1, 2, 3]) {
      const script = on(machine, `set -a; . /etc/holdfast/etcd.env; exec "$HOLDFAST_ETCD" ${START}`);
      const etcd = spawn('bash', ['-ec', script], { stdio: 'ignore' });
      const ended = once(etcd, 'exit');
      onTestFinished(async () => {
        etcd.kill('SIGKILL');
        await ended;
      });
    }

    const server = await startHoldfast({ folder, args: ['--shards', join(folder, 'm3/shards.yaml')] });
    onTestFinished(() => server.kill());
    expect((await new HttpClient(server.url).acquire('hello')).status).toBe(201);
    const [ca, cert, key] = ['ca.crt', 'tls.crt', 'tls.key'].map((name) => readFileSync(join(folder, name)));
    for (const port of ports) {
      const get = (connect: Agent.Options['connect'] & object) =>
        fetch(`https://127.0.0.1:${port}/version`, { dispatcher: new Agent({ connect }) });
      await until(async () => (await get({ ca, cert, key })).ok);
      await expect(get({ ca })).rejects.toThrow('fetch failed');
    }
  },
);
