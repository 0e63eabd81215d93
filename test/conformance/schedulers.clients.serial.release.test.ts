/**
 * Runs examples/jobs in their schedulers, three replicas each, with a period of two seconds.
 * The first attempt of each firing fails, so a success shows that two replicas have computed the same key.
 */
import { readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { until } from '../../harness/patience.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { provideNodeCron } from '../../harness/servers/programs/npm.ts';
import { provideTool } from '../../harness/servers/programs/table.ts';
import type { Started } from '../cli/client/started.ts';
import { useWorkspaces, type Workspace } from '../cli/client/workspace.ts';
import { useServer } from '../client/live/server.ts';
import { installClient, packClient } from '../client/packed/project.ts';
import { goMissing } from './toolchains.ts';

const live = useServer();
const newWorkspace = useWorkspaces(live);

const PATIENTLY = { timeout: 120_000 };
const EVERY_TWO_SECONDS = '*/2 * * * * *';
/** Takes the firing as its argument. */
const ATTEMPT = 'mkdir "failed-$1" 2>/dev/null && exit 1; echo "$1" >>done';

/** Returns a file of examples/jobs with these replacements. */
async function example(name: string, changes: Record<string, string>): Promise<string> {
  let code = await readFile(join(ROOT, 'examples/jobs', name), 'utf8');
  for (const [printed, replacement] of Object.entries(changes)) {
    expect(code).toContain(printed);
    code = code.replace(printed, replacement);
  }
  return code;
}

function startReplicas(workspace: Workspace, command: readonly string[]): Started[] {
  workspace.script('attempt', ATTEMPT);
  return [1, 2, 3].map(() => workspace.start('env', command));
}

test.skipIf(goMissing)('cron, with no variables but those of the crontab', async () => {
  const workspace = newWorkspace();
  const crontab = await example('crontab', {
    'PATH=/usr/local/bin': `PATH=${workspace.path}/bin:${dirname(process.execPath)}`,
    'https://10.0.0.1:7420,https://10.0.0.2:7420,https://10.0.0.3:7420': live.server.url,
    'HOLDFAST_CA=/etc/holdfast-ca.crt': '',
    'HOLDFAST_API_KEY=hf_…': '',
    '0 3 * * *': `${EVERY_TWO_SECONDS} *`,
  });
  await writeFile(join(workspace.path, 'crontab'), crontab);
  workspace.script('backup.sh', './attempt backup');
  // The test may run at midnight.
  workspace.script('bin/date', 'exec /bin/date -d 2027-01-31T03:00Z "$@"');
  const { path } = await provideTool('supercronic');
  const replicas = startReplicas(workspace, ['-i', path, '-no-reap', 'crontab']);
  await until(() => replicas.every(({ stderr }) => stderr.includes('job succeeded')), PATIENTLY);
  workspace.stop();
  expect(workspace.read('done')).toBe('backup\n');
  // Cron would mail these lines.
  expect(replicas.map(({ stderr }) => stderr).join('')).not.toMatch(/channel=std/);
  expect(await live.client().once('nightly', '2027-01-31', {}, () => {})).toEqual({ ran: false });
});

/** @param report the body of the work, which has `due` and `signal` */
async function nodeCronWith(changes: Record<string, string>, report: string): Promise<Workspace> {
  const workspace = newWorkspace();
  const { path } = workspace;
  await installClient(await packClient(path), path);
  await symlink(await provideNodeCron(), join(path, 'node_modules/node-cron'));
  await writeFile(join(path, 'package.json'), '{"type":"module"}');
  await writeFile(
    join(path, 'main.js'),
    await example('node-cron.js', { '0 * * * *': EVERY_TWO_SECONDS, ...changes }),
  );
  const module = `import { execFileSync } from 'node:child_process';
    export async function sendReport(due, signal) { ${report} }`;
  await writeFile(join(path, 'report.js'), module);
  return workspace;
}

test('node-cron, with a random delay', async () => {
  const changes = { "timezone: 'UTC'": "timezone: 'UTC', maxRandomDelay: 1_500" };
  const workspace = await nodeCronWith(changes, "execFileSync('./attempt', [String(due.getTime())]);");
  const replicas = startReplicas(workspace, [process.execPath, 'main.js']);
  const firings = (): number[] => workspace.read('done').split('\n').filter(Boolean).map(Number);
  const ended = (): Started | undefined => replicas.find(({ process }) => process.exitCode !== null);
  await until(() => firings().length >= 3 || ended() !== undefined, PATIENTLY);
  expect(ended()?.stderr).toBeUndefined();
  workspace.stop();
  expect(firings()).toEqual([...new Set(firings())]);
  expect(firings().filter((ms) => ms % 2_000 !== 0)).toEqual([]);
});

test('node-cron lets a running report finish at SIGTERM', async () => {
  const report = `console.log(due.toISOString());
    await new Promise((done) => process.once('SIGTERM', () => setTimeout(done, 2_500).unref()) && console.log('working'));
    signal.throwIfAborted();`;
  const workspace = await nodeCronWith({ "'report'": "'drained'" }, report);
  const replica = workspace.start('env', [process.execPath, 'main.js']);
  await until(() => expect(replica.stdout + replica.stderr).toContain('working'));
  replica.signal('SIGTERM');
  expect(await replica.exited).toMatchObject({ code: 0 });
  const [key] = replica.stdout.split('\n');
  expect(await live.client().once('drained', key, {}, () => {})).toEqual({ ran: false });
});
