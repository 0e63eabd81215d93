/** Tests the search for etcd, with fake versions of etcd, go and apt-get in PATH. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { folder, script, useFakePrograms } from './fake-programs.ts';

useFakePrograms('HOLDFAST_ETCD');

let printed: string[];

beforeEach(() => void (printed = []));

const etcd = (version: string) => `echo "etcd Version: ${version}"`;
const provide = () => provideProgram('etcd', (line) => printed.push(line));

/** A fake go. Its `build -o FILE` creates an etcd of this version and counts the calls. */
function scriptGo(): void {
  script(
    'go',
    '[ "$1" = build ] || exit 0',
    `echo build >> ${join(folder, 'builds')}`,
    'sleep 0.3',
    'while [ "$1" != -o ]; do shift; done',
    `printf '#!/bin/sh\\n%s\\n' '${etcd('3.6.18')}' > "$2"`,
    'chmod +x "$2"',
  );
}

describe('etcd is provided', () => {
  it('from HOLDFAST_ETCD before anything else', async () => {
    script('etcd', etcd('3.5.30'));
    process.env['HOLDFAST_ETCD'] = script('other', etcd('3.4.23'));
    expect(await provide()).toEqual({ path: join(folder, 'bin/other'), version: '3.4.23' });
    process.env['HOLDFAST_ETCD'] = join(folder, 'nowhere');
    await expect(provide()).rejects.toThrow(/HOLDFAST_ETCD names .*nowhere/);
  });

  it('from PATH when it is new enough', async () => {
    script('etcd', etcd('3.5.30'));
    scriptGo();
    expect(await provide()).toEqual({ path: 'etcd', version: '3.5.30' });
    expect(printed).toEqual([]);
  });

  it('from a build, made once for concurrent callers, then from the cache', async () => {
    script('etcd', etcd('3.4.23'));
    scriptGo();
    const path = join(folder, 'cache/holdfast/etcd-3.6.18/etcd');
    const all = await Promise.all([provide(), provide(), provide()]);
    expect(all).toEqual([1, 2, 3].map(() => ({ path, version: '3.6.18' })));
    expect(printed.filter((line) => line.includes('building etcd 3.6.18'))).toHaveLength(1);
    printed = [];
    expect(await provide()).toEqual({ path, version: '3.6.18' });
    expect(printed).toEqual([]);
  });

  it('from a build even if an earlier builder died while holding the lock', async () => {
    scriptGo();
    mkdirSync(join(folder, 'cache/holdfast/etcd-3.6.18'), { recursive: true });
    writeFileSync(join(folder, 'cache/holdfast/etcd-3.6.18/etcd.lock'), '999999999');
    expect((await provide()).version).toBe('3.6.18');
  });

  it('from PATH despite its old version, when the build fails', async () => {
    script('etcd', etcd('3.4.23'));
    script('go', '[ "$1" = version ] && exit 0', 'echo "no network" >&2', 'exit 1');
    expect((await provide()).version).toBe('3.4.23');
    expect(printed.join()).toMatch(/building it with Go failed: go mod: no network/);
  });

  it('from the system’s package, which is unpacked and not installed', async () => {
    script('go', 'exit 1');
    script(
      'apt-get',
      'case "$1$2" in',
      '  install--simulate) echo "Inst etcd-server (3.4.23)";;',
      '  install*) exit 100;;',
      '  download*) touch etcd-server_3_amd64.deb;;',
      'esac',
    );
    const made = '"$3/usr/bin/etcd"';
    const program = `printf '#!/bin/sh\\n%s\\n' '${etcd('3.4.23')}' > ${made}`;
    script('dpkg', 'mkdir -p "$3/usr/bin"', program, `chmod +x ${made}`);
    const path = join(folder, 'cache/holdfast/etcd-package/etcd');
    expect(await provide()).toEqual({ path, version: '3.4.23' });
  });

  it('by no source: the error lists what was tried', async () => {
    script('go', 'exit 1');
    script('apt-get', '[ "$1" = install ] && exit 100', 'exit 0');
    await expect(provide()).rejects.toThrow(
      /HOLDFAST_ETCD to the path of one\. Tried: building it with Go.*etcd-server/,
    );
  });
});
