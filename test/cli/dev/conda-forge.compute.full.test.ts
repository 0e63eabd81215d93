/** Tests the conda-forge source of the provisioner, with a fake micromamba in PATH. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { printsVersion, provide, type Binary } from '../../../src/cli/dev/programs/provisioner.ts';
import { condaForge } from '../../../harness/servers/programs/sources.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';

const TOOL = {
  title: 'tool',
  variable: 'HOLDFAST_TEST_TOOL',
  probe: printsVersion(/^([\d.]+)/),
  sources: [condaForge('tools', '1.2.3', 'tool')],
};
const provideTool = (): Promise<Binary> => provide(TOOL, () => {});

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
const file = (name: string): string => join(folder.path, name);

beforeEach(async () => {
  folder = await temporaryFolder();
  mkdirSync(file('bin'));
  vi.stubEnv('PATH', `${file('bin')}:/usr/bin:/bin`);
  vi.stubEnv('XDG_CACHE_HOME', folder.path);
  const script = `#!/bin/sh
[ "$1" = create ] || exit 0
echo "$*" >>'${file('calls')}'
while [ "$1" != --prefix ]; do shift; done
mkdir -p "$2/bin"; printf '#!/bin/sh\\necho 1.2.3\\n' >"$2/bin/tool"; chmod +x "$2/bin/tool"
[ ! -e '${file('fail')}' ]`;
  writeFileSync(file('bin/micromamba'), script, { mode: 0o755 });
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await folder.remove();
});

it('installs the pinned version once for concurrent callers, from conda-forge only', async () => {
  const binary = { path: file('holdfast/tools-1.2.3/bin/tool'), version: '1.2.3' };
  expect(await Promise.all([provideTool(), provideTool()])).toEqual([binary, binary]);
  expect(readFileSync(file('calls'), 'utf8')).toMatch(
    /^.* --override-channels --channel conda-forge tools==1\.2\.3\n$/,
  );
});

it('does not use an installation that failed halfway', async () => {
  writeFileSync(file('fail'), '');
  await expect(provideTool()).rejects.toThrow(/Tried: .* package tools: micromamba create ended with 1$/);
  rmSync(file('fail'));
  await provideTool();
  expect(readFileSync(file('calls'), 'utf8').match(/^create/gm)).toHaveLength(2);
});

it('names micromamba if it is missing', async () => {
  vi.stubEnv('PATH', file('empty'));
  await expect(provideTool()).rejects.toThrow(/set HOLDFAST_TEST_TOOL .*: micromamba is not in PATH$/);
});
