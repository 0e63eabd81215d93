/** Runs the command lines of examples/jobs for cron, systemd and Kubernetes. Their `date` shows a given time. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { useServer } from '../../client/live/server.ts';
import { useWorkspaces } from './workspace.ts';

const live = useServer();
const newWorkspace = useWorkspaces(live);

const example = (name: string): string => readFileSync(join(ROOT, 'examples/jobs', name), 'utf8');
const CRON = /^0 3 \* \* \* (.*)$/m.exec(example('crontab'))![1].replaceAll('\\%', '%');
const SYSTEMD = /^ExecStart=\/bin\/sh -c '(.*)'$/m
  .exec(example('nightly.service'))![1]
  .replaceAll(/([$%])\1/g, '$1');

/** A relative time counts from NOW. */
const DATE = `case "$2 $3" in
  "-d "????-*) exec /bin/date "$@" ;;
  "-d "*) exec /bin/date "$1" -d "$NOW $3" "$4" ;;
  *) exec /bin/date -d "$NOW" "$@" ;;
esac`;

/** Returns the key that the command line passes to `--once` at each of these times. */
async function keysOf(line: string, TZ: string, times: readonly string[]): Promise<string[]> {
  const workspace = newWorkspace();
  workspace.script('bin/date', DATE);
  workspace.script('print-key', 'echo "$4"');
  const command = line.replace('holdfast', './print-key');
  const shell = workspace.start('sh', ['-c', `export NOW; for NOW; do (${command}); done`, 'sh', ...times], {
    TZ,
  });
  await shell.exited;
  return shell.stdout.trimEnd().split('\n');
}

describe.skipIf(process.platform !== 'linux').concurrent('the recipes for scheduled jobs', () => {
  // Each row has the offsets from UTC at 03:00 on the 27th and 28th. Helsinki's clocks skip 03:00 on the 28th.
  it.for([
    ['Europe/Berlin', '2027-03', '+01', '+02'],
    ['Europe/Helsinki', '2027-03', '+02', '+02'],
    ['Australia/Sydney', '2027-03', '+11', '+11'],
    ['America/Los_Angeles', '2027-03', '-07', '-07'],
    ['Asia/Kolkata', '2027-03', '+05:30', '+05:30'],
    ['Pacific/Auckland', '2026-09', '+13', '+13'],
  ])('cron in %s has one key from a firing until the next', async ([zone, month, first, second]) => {
    const times = [`27T03:00${first}`, `28T02:59${second}`, `28T03:00${second}`].map(
      (one) => `${month}-${one}`,
    );
    expect(await keysOf(CRON, zone, times)).toEqual([27, 27, 28].map((day) => `${month}-${day}`));
  });

  it('cron has one key on a day of 25 hours', async () => {
    const times = ['2027-10-30T03:00+02', '2027-10-31T02:59+01', '2027-10-31T03:00+01'];
    expect(await keysOf(CRON, 'Europe/Berlin', times)).toEqual(['2027-10-30', '2027-10-30', '2027-10-31']);
  });

  it.for(['Europe/Berlin', 'Pacific/Kiritimati'])(
    'a timer that starts late in %s keeps its key',
    async (zone) => {
      expect(example('nightly.timer')).toContain('OnCalendar=*-*-* 03:00 UTC');
      const times = ['2027-03-27T03:00Z', '2027-03-28T02:59Z', '2027-03-28T03:00Z'];
      expect(await keysOf(SYSTEMD, zone, times)).toEqual(['2027-03-27', '2027-03-27', '2027-03-28']);
    },
  );

  it("a CronJob's second pod does not repeat the firing, and its next Job runs", async () => {
    const [{ command, env }] = parse(example('cronjob.yaml')).spec.jobTemplate.spec.template.spec.containers;
    const [{ name, valueFrom }] = env;
    expect(valueFrom.fieldRef.fieldPath).toBe("metadata.labels['batch.kubernetes.io/job-name']");
    const workspace = newWorkspace();
    workspace.script('backup.sh', 'echo "$POD" >> ran');
    const pods = { first: 'nightly-30000000', doubled: 'nightly-30000000', next: 'nightly-30001440' };
    for (const [POD, job] of Object.entries(pods)) {
      const [program, ...args] = command.map((word: string) => word.replace(`$(${name})`, job));
      await workspace.start(program, args, { POD }).exited;
    }
    expect(workspace.read('ran')).toBe('first\nnext\n');
  });

  it('the guide prints the crontab as it is', () => {
    expect(readFileSync(join(ROOT, 'docs/guides/recipes.md'), 'utf8')).toContain(example('crontab'));
  });
});
