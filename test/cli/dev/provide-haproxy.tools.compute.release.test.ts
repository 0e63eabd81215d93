/** Tests the search for HAProxy, with fake versions of haproxy, apt-get and dpkg in PATH. */
import { readFileSync } from 'node:fs';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { provide as provideRow } from '../../../src/cli/dev/programs/provisioner.ts';
import { installed } from '../../../src/cli/dev/programs/sources.ts';
import { PROGRAMS } from '../../../src/cli/dev/programs/table.ts';
import { folder, script, useFakePrograms } from './fake-programs.ts';

useFakePrograms('HOLDFAST_HAPROXY');

let printed: string[];
const realGetuid = process.getuid!;

beforeEach(() => void (printed = []));
afterEach(() => void (process.getuid = realGetuid));

const haproxy = (version: string) => `echo "HAProxy version ${version} 2026/01/01 - https://haproxy.org/"`;
/** Searches only PATH, because this machine may have a real HAProxy elsewhere. */
const sources = PROGRAMS.haproxy.sources.with(0, installed('haproxy'));
const provide = () => provideRow({ ...PROGRAMS.haproxy, sources }, (line) => printed.push(line));

function runAs(user: 'root' | 'somebody'): void {
  process.getuid = () => (user === 'root' ? 0 : 1_000);
}

/**
 * A fake apt-get that simulates and downloads, and a fake dpkg whose -x creates
 * a haproxy that prints its library path.
 */
function scriptPackages(): void {
  script(
    'apt-get',
    `echo "$*" >> ${join(folder, 'calls')}`,
    'case "$1" in',
    '  install) echo "Inst libone0 (1)"; echo "Inst haproxy (2.6.12)";;',
    '  download) shift; for name; do touch "${name}_1_amd64.deb"; done;;',
    'esac',
  );
  script(
    'dpkg',
    'sleep 0.1',
    'mkdir -p "$3/usr/sbin" "$3/usr/lib/anywhere"',
    `printf '#!/bin/sh\\necho "HAProxy version 2.6.12"\\necho "$LD_LIBRARY_PATH"\\n' > "$3/usr/sbin/haproxy"`,
    'chmod +x "$3/usr/sbin/haproxy"',
  );
}

describe('HAProxy is provided', () => {
  it('from HOLDFAST_HAPROXY before anything else', async () => {
    script('haproxy', haproxy('2.9.1'));
    process.env['HOLDFAST_HAPROXY'] = script('other', haproxy('2.4.0'));
    expect(await provide()).toEqual({ path: join(folder, 'bin/other'), version: '2.4.0' });
    process.env['HOLDFAST_HAPROXY'] = script('old', haproxy('1.8.30'));
    await expect(provide()).rejects.toThrow(
      /HOLDFAST_HAPROXY names .*old, which is not a working HAProxy 2\.4/,
    );
  });

  it('from PATH when it is new enough', async () => {
    script('haproxy', haproxy('3.0.5-1ppa1'));
    expect(await provide()).toEqual({ path: 'haproxy', version: '3.0.5' });
    expect(printed).toEqual([]);
  });

  it.each(['root', 'somebody'] as const)(
    'from the packages, which %s unpacks once, with their libraries',
    async (user) => {
      runAs(user);
      scriptPackages();
      const cache = join(folder, 'cache/holdfast/haproxy');
      const all = await Promise.all([provide(), provide()]);
      expect(all).toEqual([1, 2].map(() => ({ path: join(cache, 'haproxy'), version: '2.6.12' })));
      expect(
        printed.filter((line) => line.startsWith('unpacking the packages libone0, haproxy')),
      ).toHaveLength(1);
      const { stdout } = await promisify(execFile)(all[0].path, ['-v']);
      expect(stdout).toContain(join(cache, 'root/usr/lib/anywhere'));
      const calls = readFileSync(join(folder, 'calls'), 'utf8');
      expect(calls).not.toMatch(/^install (?!--simulate)/m);
      expect(calls.includes('update')).toBe(user === 'root');
      printed = [];
      expect((await provide()).path).toBe(join(cache, 'haproxy'));
      expect(printed).toEqual([]);
    },
  );

  it('by no source: the error lists what was tried', async () => {
    script('apt-get', '[ "$1" = --version ] || exit 100');
    for (const user of ['root', 'somebody'] as const) {
      runAs(user);
      await expect(provide()).rejects.toThrow(
        /HOLDFAST_HAPROXY to the path of one\. Tried: unpacking the package haproxy: /,
      );
    }
  });
});
