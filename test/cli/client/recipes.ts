/** Runs the code of docs/guides/recipes.md. test/client/package.compute.test.ts checks its types. */
import { chmodSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { transform } from 'esbuild';
import { beforeAll, expect, it } from 'vitest';
import { LiveServer, useServer } from '../../client/live/server.ts';
import { installClient, packClient } from '../../client/packed/project.ts';
import { useFolder } from '../../folder.ts';
import { recipe, recipeSources } from './recipe-sources.ts';
import { MAIN, Started } from './started.ts';
import { until } from '../../../harness/patience.ts';

const live = useServer();
const folder = useFolder();

const file = (name: string): string => join(folder, name);
const linesOf = (name: string): string[] => readFileSync(file(name), 'utf8').trimEnd().split('\n');
const local = (code: string): string => code.replaceAll('http://127.0.0.1:7420', live.server.url);

/** Runs beside a recipe's loop, and needs a part of the grace period to stop. */
const OTHER_WORK = `holdfast.using('other', { ttlMs: 600_000 }, async (lock) => {
  process.on('SIGUSR2', () => lock.renew().then(() => console.log('renewed')));
  console.log('working');
  await new Promise((done) => lock.signal.addEventListener('abort', () => setTimeout(done, 300)));
  console.log('stopped');
}).catch(() => {});
`;

beforeAll(async () => {
  mkdirSync(file('jobs'));
  await installClient(await packClient(folder), folder);
  symlinkSync(MAIN, file('holdfast'));
  for (const [name, text] of Object.entries(recipeSources())) {
    const { code } = await transform(local(text), { loader: 'ts', target: 'es2022' });
    writeFileSync(file(name.replace(/ts$/, 'js')), code);
  }
  writeFileSync(file('package.json'), '{"type":"module"}');
});

function shell(heading: string): Started {
  const script = `cd '${folder}'; PATH="$PWD:$PATH"; ${local(recipe(heading))}`;
  return new Started(live.server.url, ['-c', script], 'sh');
}

function program(name: string, url = live.server.url): Started {
  return new Started(url, ['-c', `cd '${folder}'; exec '${process.execPath}' ${name}`], 'sh');
}

function script(name: string, text: string): void {
  writeFileSync(file(name), `#!/bin/sh\n${text}\n`);
  chmodSync(file(name), 0o755);
}

it('a job that runs once', async () => {
  script('backup.sh', 'echo backup >>backups');
  // The test may run at midnight.
  script('date', 'echo 2027-01-31');
  const machines = [shell('A job that runs once'), shell('A job that runs once')];
  await Promise.all(machines.map(({ exited }) => exited));
  for (const machine of [...machines, shell('A job that runs once')]) {
    expect([(await machine.exited).code, machine.stdout + machine.stderr]).toEqual([0, '']);
  }
  expect(linesOf('backups')).toEqual(['backup']);
});

it('a queue worker', async () => {
  const jobs = Array.from({ length: 12 }, (_, i) => `job-${i}`);
  for (const job of jobs) writeFileSync(file(`jobs/${job}`), '');
  const workers = [program('worker.js'), program('worker.js'), program('worker.js')];
  for (const { exited } of workers) expect(await exited).toMatchObject({ code: 0 });
  expect(linesOf('log').sort()).toEqual(jobs.map((job) => `begin ${job}`).sort());
});

it('a queue worker that loses a lock continues with the next job', async () => {
  writeFileSync(file('log'), '');
  for (const job of ['slow', 'then']) writeFileSync(file(`jobs/${job}`), '');
  const worker = program('worker.js');
  await until(() => linesOf('log').includes('begin slow'));
  await live.client().forceRelease('job/slow', { reason: 'test' });
  expect(await worker.exited).toMatchObject({ code: 0 });
  expect(readdirSync(file('jobs'))).toEqual(['slow']);
});

it('leader election', async () => {
  writeFileSync(file('log'), '');
  const candidates = [program('election.js'), program('election.js')];
  const leaders = async (count: number): Promise<number[]> => {
    await until(() => linesOf('log').filter(Boolean).length >= count);
    return linesOf('log').map((line) => Number(line.split(' ')[1]));
  };
  const [first] = await leaders(1);
  candidates.find(({ process }) => process.pid === first)!.signal('SIGKILL');
  const [, second] = await leaders(2);
  expect(second).toBe(candidates.find(({ process }) => process.pid !== first)!.process.pid);
  // A leader that loses the lock becomes a candidate again.
  await live.client().forceRelease('scheduler', { reason: 'test' });
  expect((await leaders(3))[2]).toBe(second);
  for (const candidate of candidates) candidate.signal('SIGKILL');
});

it.for([
  ['worker', 'job/slow'],
  ['election', 'scheduler'],
])(
  'the %s outlasts a restart of the server, and stops in order at SIGTERM',
  async ([name, lock], context) => {
    const own = new LiveServer();
    await own.start();
    context.onTestFinished(() => own.stop());
    for (const empty of ['log', 'jobs/slow', 'jobs/then']) writeFileSync(file(empty), '');
    const code = readFileSync(file(`${name}.js`), 'utf8');
    writeFileSync(file('service.js'), code.replace(/^(for|try) /m, `${OTHER_WORK}$&`));
    const service = program('service.js', own.server.url);
    await service.waitForOutput(/working/);
    await until(() => linesOf('log')[0] !== '');
    await own.server.kill();
    await own.startAgain();
    // A renewal with its response shows that the service has reconnected.
    service.signal('SIGUSR2');
    await service.waitForOutput(/renewed/);
    const witness = own.client();
    await until(async () => (await witness.get(lock)).held);
    service.signal('SIGTERM');
    expect(await service.exited).toMatchObject({ code: 0 });
    expect(service.stdout).toContain('stopped');
    await until(async () => (await witness.list()).locks.length === 0);
    expect(readdirSync(file('jobs'))).toEqual(['slow', 'then']);
  },
);

it('limited access to an API', async () => {
  writeFileSync(file('log'), '');
  const senders = [program('mails.js'), program('mails.js')];
  for (const { exited } of senders) expect(await exited).toMatchObject({ code: 0 });
  let atWork = 0;
  const most = linesOf('log').map((line) => (line === 'begin' ? ++atWork : atWork--));
  expect([most.length, Math.max(...most)]).toEqual([32, 3]);
});

it("changing a semaphore's limit while it is never idle", async () => {
  const deploy = program('deploy.js');
  expect(await deploy.exited).toMatchObject({ code: 0 });
  expect(deploy.stdout).toBe('3 hold\n5 hold\n2 hold\n');
});

it('database migrations at deploy', async () => {
  script(
    'migrate.sh',
    '[ -e migrated ] && exit; mkdir migrating && sleep 0.2 && rmdir migrating && touch migrated',
  );
  script('server.sh', '[ -e migrated ] && echo serving');
  const instances = [1, 2, 3].map(() => shell('Database migrations at deploy'));
  for (const instance of instances) {
    expect(await instance.exited).toMatchObject({ code: 0 });
    expect(instance.stdout).toBe('serving\n');
    expect(instance.stderr).toMatch(/^(holdfast: waiting for "migrate-shop", held by ".+"\n)?$/);
  }
});
