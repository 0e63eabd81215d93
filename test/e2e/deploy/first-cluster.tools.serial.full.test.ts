/**
 * Runs docs/operating/first-cluster.md in a terminal, and compares each block's output with the page. Only the
 * ports differ from what a reader types. Needs bash, and script(1) of util-linux.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { stripVTControlCharacters } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { useFolder } from '../../folder.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';

const PAGE = readFileSync(join(ROOT, 'docs/operating/first-cluster.md'), 'utf8');
const PORTS = ['7420', '7421', '7422', '12379', '12380'];
const END_OF_BLOCK = '-- end of block --';
const JOB_NOTICE = /^\.\.\/page\.sh: line \d+: \d+ (Killed|Terminated) /;
/** Also when a command fails, the shell ends what it has started. */
const PRELUDE = `set -e; trap 'kill -9 $(jobs -p) 2> /dev/null || true' EXIT`;

const folder = useFolder();

/** What a terminal shows in the end: a carriage return overwrites its line. The widths of columns are ignored. */
function linesOf(output: string): string {
  return stripVTControlCharacters(output)
    .split(/\r*\n/)
    .map((line) => line.split('\r').at(-1)!.replaceAll(/\s+/g, ' ').trim())
    .filter((line) => line !== '' && !JOB_NOTICE.test(line))
    .map((line) => `${line}\n`)
    .join('');
}

/** A line of only `…` stands for any lines, and another `…` for a part of its line. */
function patternOf(printed: string): RegExp {
  const literal = linesOf(printed).replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&');
  return new RegExp(`^${literal.replaceAll(/^…\n/gm, '(?:.*\n)*').replaceAll('…', '.*')}$`);
}

async function runInTerminal(script: string, port: number): Promise<{ output: string; code: number }> {
  const checkout = join(folder, 'checkout');
  mkdirSync(checkout);
  for (const name of ['package.json', 'dist', 'tools']) symlinkSync(join(ROOT, name), join(checkout, name));
  writeFileSync(join(folder, 'page.sh'), script);
  const env = {
    ...process.env,
    PATH: `${dirname(process.env['HOLDFAST_ETCD']!)}:${process.env['PATH']}`,
    // These two stand for the default port.
    HOLDFAST_PORT: String(port),
    HOLDFAST_URL: `http://127.0.0.1:${port}`,
    XDG_STATE_HOME: folder,
  };
  const terminal = spawn('script', ['-qec', 'stty cols 110; bash ../page.sh', '/dev/null'], {
    cwd: checkout,
    env,
  });
  onTestFinished(() => void terminal.kill());
  const [output, [code]] = await Promise.all([text(terminal.stdout), once(terminal, 'exit')]);
  return { output, code };
}

test.skipIf(etcdMissing)('the page prints what it shows, and its lock is held throughout', async () => {
  const ports = await freePorts(PORTS.length);
  const page = PAGE.replaceAll(/\b\d{4,5}\b/g, (port) => String(ports[PORTS.indexOf(port)] ?? port));
  const blocks = [...page.matchAll(/```sh\n([^]*?)```\n(?:\n```text\n([^]*?)```)?/g)];
  const script = blocks.map(([, commands]) => `${commands}echo '${END_OF_BLOCK}'`);

  const { output, code } = await runInTerminal([PRELUDE, ...script].join('\n'), ports[0]);

  expect(code, output).toBe(0);
  const outputs = output.split(END_OF_BLOCK).map(linesOf);
  for (const [i, [, commands, printed = '']] of blocks.entries())
    expect(outputs[i], commands).toMatch(patternOf(printed));
});
