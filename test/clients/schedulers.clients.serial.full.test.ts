/**
 * Runs the recipes for scheduled jobs in their schedulers, three replicas each, with a period of two seconds.
 * The first attempt of each firing fails, so a success shows that two replicas have computed the same key.
 */
import { copyFile, readFile, symlink, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { expect, test } from 'vitest';
import { until } from '../../harness/patience.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { provideNodeCron } from '../../harness/servers/programs/npm.ts';
import { providePython } from '../../harness/servers/programs/python.ts';
import { provideTool } from '../../harness/servers/programs/table.ts';
import type { Started } from '../cli/client/started.ts';
import { useWorkspaces, type Workspace } from '../cli/client/workspace.ts';
import { useServer } from '../client/live/server.ts';
import { installClient, packClient } from '../client/packed/project.ts';
import { DRIVERS, GO_CLIENT, goMissing, PYTHON, PYTHON_CLIENT, pythonMissing, run } from './toolchains.ts';

const live = useServer();
const newWorkspace = useWorkspaces(live);

const PATIENTLY = { timeout: 120_000 };
const EVERY_TWO_SECONDS = '*/2 * * * * *';
/** Takes the firing as its argument. */
const ATTEMPT = 'mkdir "failed-$1" 2>/dev/null && exit 1; echo "$1" >>done';

/** Time zones, each with a day shortly before its clocks change, if they ever do. */
const CLOCK_CHANGES = [
  ['Europe/Berlin', '2027-03-26'],
  ['Europe/Berlin', '2027-10-29'],
  ['Europe/Helsinki', '2027-03-26'],
  ['Europe/Helsinki', '2027-10-29'],
  ['America/New_York', '2027-03-12'],
  ['America/New_York', '2027-11-05'],
  ['Asia/Kolkata', '2027-03-26'],
  ['Pacific/Kiritimati', '2027-03-26'],
];

/** Returns the code under a heading, after replacing its schedule. */
async function recipe(heading: string, changes: Record<string, string>): Promise<string> {
  const page = await readFile(join(ROOT, 'docs/guides/recipes.md'), 'utf8');
  let code = /```\w+\n(.*?)```/s.exec(page.split(`### ${heading}\n`)[1])![1];
  for (const [printed, quicker] of Object.entries(changes)) {
    expect(code).toContain(printed);
    code = code.replace(printed, quicker);
  }
  return code.replace('http://127.0.0.1:7420', live.server.url);
}

function startReplicas(workspace: Workspace, command: readonly string[], variables = {}): Started[] {
  workspace.script('attempt', ATTEMPT);
  return [1, 2, 3].map(() => workspace.start('env', command, variables));
}

/** The work passes the scheduled time to the script `attempt`, in milliseconds. */
async function expectOncePerFiring(workspace: Workspace, command: readonly string[], variables = {}) {
  const replicas = startReplicas(workspace, command, variables);
  const firings = (): number[] => workspace.read('done').split('\n').filter(Boolean).map(Number);
  const ended = (): Started | undefined => replicas.find(({ process }) => process.exitCode !== null);
  await until(() => firings().length >= 3 || ended(), PATIENTLY);
  expect(ended()?.stderr).toBeUndefined();
  workspace.stop();
  expect(firings()).toEqual([...new Set(firings())]);
  expect(firings().filter((ms) => ms % 2_000 !== 0)).toEqual([]);
}

test.skipIf(goMissing)('cron', async () => {
  const workspace = newWorkspace();
  const crontab = await recipe('With cron', { '0 3 * * *': `${EVERY_TWO_SECONDS} *` });
  await writeFile(join(workspace.path, 'crontab'), crontab);
  workspace.script('backup.sh', './attempt backup');
  // The test may run at midnight.
  workspace.script('bin/date', 'exec /bin/date -d 2027-01-31T03:00Z "$@"');
  const { path } = await provideTool('supercronic');
  const replicas = startReplicas(workspace, [path, '-no-reap', 'crontab']);
  await until(() => replicas.every(({ stderr }) => stderr.includes('job succeeded')), PATIENTLY);
  workspace.stop();
  expect(workspace.read('done')).toBe('backup\n');
  // Cron would mail these lines.
  expect(replicas.map(({ stderr }) => stderr).join('')).not.toMatch(/channel=std/);
  expect(await live.client().once('nightly', '2027-01-31', {}, () => {})).toEqual({ ran: false });
});

test('node-cron', async () => {
  const workspace = newWorkspace();
  const { path } = workspace;
  await installClient(await packClient(path), path);
  await symlink(await provideNodeCron(), join(path, 'node_modules/node-cron'));
  await writeFile(join(path, 'package.json'), '{"type":"module"}');
  await writeFile(join(path, 'main.js'), await recipe('With node-cron', { '0 * * * *': EVERY_TWO_SECONDS }));
  const report = `import { execFileSync } from 'node:child_process';
    export const sendReport = (due) => execFileSync('./attempt', [String(due.getTime())]);`;
  await writeFile(join(path, 'report.js'), report);
  await expectOncePerFiring(workspace, [process.execPath, 'main.js']);
});

/** Returns the variables with which Python finds the client and these packages. */
async function pythonWith(...names: string[]): Promise<{ PYTHONPATH: string } | undefined> {
  const paths = await Promise.all(names.map(async (name) => (await providePython(name))?.['PYTHONPATH']));
  if (paths.includes(undefined)) return undefined;
  return { PYTHONPATH: [join(PYTHON_CLIENT, 'src'), ...paths].join(delimiter) };
}

test.skipIf(pythonMissing)('APScheduler', async ({ skip }) => {
  const workspace = newWorkspace();
  const variables = (await pythonWith('apscheduler==3.11.4')) ?? skip();
  const changes = { 'minute=0': 'second="*/2"', '"report",': '"python-report",' };
  await writeFile(join(workspace.path, 'main.py'), await recipe('With APScheduler', changes));
  const report = `import subprocess
def send_report(due, lock): subprocess.run(["./attempt", str(round(due.timestamp() * 1000))], check=True)`;
  await writeFile(join(workspace.path, 'report.py'), report);
  await expectOncePerFiring(workspace, [PYTHON, '-B', 'main.py'], variables);
});

test.skipIf(pythonMissing).for([
  ['APScheduler', 'apscheduler==3.11.4'],
  ['Celery beat', 'celery==5.7.0', 'time-machine==3.6.0'],
])('%s, when the clocks change and machines are late', async ([scheduler, ...needed], { skip }) => {
  const { path } = newWorkspace();
  const variables = (await pythonWith(...needed)) ?? skip();
  await writeFile(join(path, 'recipe.py'), await recipe(`With ${scheduler}`, {}));
  const script = join(import.meta.dirname, 'clock_changes.py');
  await run(path, [PYTHON, script, scheduler, JSON.stringify(CLOCK_CHANGES)], variables);
});

test.skipIf(goMissing)('gocron', async () => {
  const workspace = newWorkspace();
  const { path } = workspace;
  const changes = {
    '0 * * * *': EVERY_TWO_SECONDS,
    'cron.ParseStandard(':
      'cron.NewParser(cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow).Parse(',
    'hourly, false': 'hourly, true',
    '"report",': '"go-report",',
  };
  const program = `package main
    import ("context"; "fmt"; "log/slog"; "os/exec"; "time"; "github.com/go-co-op/gocron/v2"
      "github.com/robfig/cron/v3"; "holdfast.example/holdfast")
    func sendReport(ctx context.Context, due time.Time) error {
      return exec.CommandContext(ctx, "./attempt", fmt.Sprint(due.UnixMilli())).Run()
    }
    func start(client *holdfast.Client) error {\n${await recipe('With gocron', changes)}
      for _, change := range [][]string{${CLOCK_CHANGES.map(([zone, day]) => `{"${zone}", "${day}"}`).join()}} {
        zone, day := change[0], change[1]
        for _, times := range []string{"0 * * * *", "0 1 * * *", "30 2 * * *", "0 3 * * 0"} {
          schedule, _ := cron.ParseStandard("CRON_TZ=" + zone + " " + times)
          start, _ := time.Parse(time.DateOnly, day)
          for due := schedule.Next(start); due.Sub(start) < 96*time.Hour; due = schedule.Next(due) {
            for _, now := range []time.Time{due, schedule.Next(due).Add(-time.Second)} {
              if got := latestFiring(schedule, now); !got.Equal(due) { return fmt.Errorf("%s %s: %v at %v", zone, times, got, now) }
            }
          }
        }
      }
      return nil
    }
    func main() {
      client, _ := holdfast.New("${live.server.url}")
      if err := start(client); err != nil { panic(err) }
      select {}
    }`;
  await writeFile(join(path, 'main.go'), program);
  for (const file of ['go.mod', 'go.sum']) await copyFile(join(DRIVERS, 'go', file), join(path, file));
  await run(path, ['go', 'mod', 'edit', '-replace', `holdfast.example/holdfast=${GO_CLIENT}`]);
  await run(path, ['go', 'get', 'github.com/go-co-op/gocron/v2@v2.23.2']);
  await run(path, ['go', 'build', '-o', 'service', '.']);
  await expectOncePerFiring(workspace, ['./service']);
});
