/** Watches the system calls of a process that commits. It needs strace, and so Linux. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, it, onTestFinished } from 'vitest';
import { unpackPackage } from '../../../src/cli/dev/programs/debian-package.ts';
import { cacheFolder, printToStderr } from '../../../src/cli/dev/programs/provide.ts';
import { compileScript } from './compile.ts';

const canTrace = (program: string): boolean =>
  spawnSync(program, ['-f', '-o', '/dev/null', 'true']).status === 0;

async function provideStrace(): Promise<string> {
  if (canTrace('strace')) return 'strace';
  const target = join(cacheFolder('strace'), 'strace');
  await unpackPackage({ name: 'strace', program: 'usr/bin/strace', target }, printToStderr);
  if (!canTrace(target)) throw new Error('strace may not trace processes here');
  return target;
}

const strace = await provideStrace().catch((error: Error) => {
  if (process.env['CI'] === 'true') throw error;
  process.stderr.write(`\n!! NO strace: the test of durability is SKIPPED. ${error.message}\n\n`);
  return undefined;
});

it.skipIf(strace === undefined)(
  'each response comes after a write through to the log, or after both flushes of LMDB',
  async () => {
    const committer = compileScript('committer');
    const folder = mkdtempSync(join(tmpdir(), 'holdfast-traced-'));
    onTestFinished(() => {
      committer.remove();
      rmSync(folder, { recursive: true });
    });
    const trace = join(folder, 'trace');
    const calls = 'trace=openat,pwrite64,writev,pwritev,fdatasync,write';
    const args = ['-f', '-e', calls, '-o', trace, process.execPath, committer.path];
    const child = spawn(strace!, [...args, join(folder, 's0')], {
      stdio: ['ignore', 'pipe', 'ignore'],
      detached: true,
    });
    for await (const line of createInterface(child.stdout)) if (line === '100') break;
    process.kill(-child.pid!, 'SIGKILL');
    await once(child, 'close');

    const lines = readFileSync(trace, 'utf8').split('\n');
    // After a kill, the lock file shows that an empty data file is new, and not a truncated backup.
    expect(lines.find((line) => /\.mdb".*O_CREAT/.test(line))).toContain('lock.mdb');
    const opened = lines.filter((line) => line.includes('/data.mdb"') && !line.includes('O_RDONLY'));
    const throughMeta = /= (\d+)$/.exec(opened.find((line) => line.includes('O_DSYNC'))!)![1];
    const data = /= (\d+)$/.exec(opened.filter((line) => !line.includes('O_DSYNC')).at(-1)!)![1];
    const logOpened = lines.findIndex((line) => /commits\.dat".*O_DSYNC/.test(line));
    const log = /= (\d+)$/.exec(lines[logOpened])![1];
    // The order in LMDB must be: write the pages, flush, write the meta page, respond.
    const steps = lines.slice(logOpened).flatMap((line) => {
      if (new RegExp(`pwrite64\\(${log},`).test(line)) return ['log'];
      if (/ write\(1, "\d+\\n"/.test(line)) return ['response'];
      if (new RegExp(`fdatasync\\(${data}\\)? .*= 0`).test(line)) return ['flush'];
      if (new RegExp(`pwrite64\\(${throughMeta},`).test(line)) return ['meta'];
      if (new RegExp(` (writev|pwritev|pwrite64)\\(${data},`).test(line)) return ['pages'];
      return [];
    });
    const upTo = steps.lastIndexOf('response');
    const order = steps.slice(steps.indexOf('response') + 1, upTo + 1).join(' ');
    // The log fills up after about 50 of these commits.
    expect(order).toMatch(/^(log response ){15,}(pages )+flush meta response log/);
    expect(order).toMatch(/^((log|(pages )+flush meta) response ?){15,}$/);
  },
);
