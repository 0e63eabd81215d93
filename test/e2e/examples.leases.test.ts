/** Runs the programs of examples/ as users do, and checks what they claim. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'vitest';
import { until } from '../../harness/patience.ts';
import { ROOT, temporaryFolder } from '../../harness/servers/holdfast.ts';

const NPM = ['npm', 'run', '-s', 'example', '--'];
const NODE = [process.execPath, 'examples/run.js'];

/** Every process of an example inherits the pipes, so `close` also shows that all of them have ended. */
async function runExample([command, ...args]: string[], interruptAt?: string) {
  const folder = await temporaryFolder();
  try {
    // The server would fail on this setting if it got it.
    const env = { ...process.env, HOLDFAST_SHARDS: join(folder.path, 'missing.yaml'), TMPDIR: folder.path };
    const child = spawn(command, args, { cwd: ROOT, env });
    const closed = once(child, 'close');
    let [stdout, stderr] = ['', ''];
    child.stdout.on('data', (chunk) => (stdout += chunk));
    child.stderr.on('data', (chunk) => (stderr += chunk));
    if (interruptAt !== undefined) {
      await until(() => stdout.includes(interruptAt));
      child.kill('SIGINT');
    }
    const [code] = await closed;
    // npm keeps a cache of compiled code there.
    const left = readdirSync(folder.path).filter((name) => name !== 'node-compile-cache');
    return { code, stdout, stderr, left };
  } finally {
    await folder.remove();
  }
}

const SUCCESS = { code: 0, stderr: '', left: [] };

it.concurrent('fencing rejects the late write, as Getting started shows', async ({ expect }) => {
  const run = await runExample([...NPM, 'fencing']);
  expect(run).toMatchObject(SUCCESS);
  expect(run.stdout).toMatch(/A writes "final text by A" with token \d{16}: rejected with 412/);
  expect(run.stdout).toContain('The document is "final text by B".');

  const guide = readFileSync(join(ROOT, 'docs/guides/getting-started.md'), 'utf8');
  const shown = [...guide.matchAll(/^```text\n(.*?)^```$/gms)].flatMap(([, block]) => block.split('\n'));
  // Tokens depend on the clock, so they are compared by their order.
  const ranked = (lines: string[]): string => {
    const text = lines.filter(Boolean).join('\n');
    const tokens = [...new Set(text.match(/\d{16}/g))].sort();
    return text.replaceAll(/\d{16}/g, (token) => `#${tokens.indexOf(token)}`);
  };
  expect(ranked(run.stdout.split('\n').slice(1))).toBe(ranked(shown));
});

it.concurrent('leader elects each replica in turn, with rising tokens', async ({ expect }) => {
  const run = await runExample([...NPM, 'leader']);
  expect(run).toMatchObject(SUCCESS);
  const leaderships = [...run.stdout.matchAll(/^(\w) is the leader, with fencing token (\d+)/gm)];
  const [first, second, third] = leaderships.map(([, name]) => name);
  expect([first, second, third].sort()).toEqual(['A', 'B', 'C']);
  const tokens = leaderships.map(([, , token]) => Number(token));
  expect(tokens[1]).toBeGreaterThan(tokens[0]);
  expect(tokens[2]).toBeGreaterThan(tokens[1]);
  expect(run.stdout.match(/^(\w is the leader|\w stops leading|Killing \w|Asking \w)/gm)).toEqual([
    `${first} is the leader`,
    `Killing ${first}`,
    `${second} is the leader`,
    `Asking ${second}`,
    `${second} stops leading`,
    `${third} is the leader`,
    `${third} stops leading`,
  ]);
});

it.concurrent('semaphore starts twenty jobs in order, three at a time', async ({ expect }) => {
  const run = await runExample([...NPM, 'semaphore']);
  expect(run).toMatchObject(SUCCESS);
  const starts = [...run.stdout.matchAll(/^Job (\d+) starts\. Running now: (.*)$/gm)];
  expect(starts.map(([, job]) => Number(job))).toEqual(Array.from({ length: 20 }, (_, i) => i + 1));
  expect(Math.max(...starts.map(([, , running]) => running.split(',').length))).toBe(3);
  expect(run.stdout).toContain('At most 3 ran at once.');
});

it('leaves no process and no data after Ctrl-C, even with a paused worker', async ({ expect }) => {
  const run = await runExample([...NODE, 'fencing'], 'B asks for the lock');
  expect(run).toMatchObject({ code: 130, left: [] });
});

it.for([[], ['nothing'], ['../tools/build'], ['fencing', 'leader']])(
  'lists the examples after wrong arguments: case %#',
  async (args, { expect }) => {
    const run = await runExample([...NODE, ...args]);
    expect(run).toMatchObject({ code: 64, stdout: '', left: [] });
    expect(run.stderr).toMatch(/fencing .*\n +leader .*\n +semaphore /);
  },
);
