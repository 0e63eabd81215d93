/**
 * Runs the commands of "Three machines" in docs/operating/deploy.md, and the command of etcd's unit. A machine is
 * a folder with its own loopback ports.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Agent, fetch } from 'undici';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { HttpClient } from '../e2e/http.ts';
import { useFolder } from '../folder.ts';
import { until } from '../patience.ts';
import { startHoldfast } from '../servers/holdfast.ts';
import { etcdMissing } from '../servers/missing/etcd.ts';
import { configureMachines, inFolder, MACHINES, START_ETCD } from './guide.ts';

const folder = useFolder();

test.skipIf(etcdMissing)(
  'the guide sets up an etcd that serves only clients with its certificate',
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
    for (const machine of MACHINES) {
      const etcd = spawn('bash', ['-ec', on(machine, START_ETCD)], { stdio: 'ignore' });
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
