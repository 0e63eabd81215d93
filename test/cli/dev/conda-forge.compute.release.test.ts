/** Tests the conda-forge source of the provisioner, with a fake micromamba in PATH. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { printsVersion, provide, type Binary } from '../../../src/cli/dev/programs/provisioner.ts';
import { pinned } from '../../../harness/servers/programs/pinned.ts';
import { condaForge } from '../../../harness/servers/programs/sources.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';

const VERSION = pinned('environment.yml', 'actionlint');
const TOOL = {
  title: 'tool',
  variable: 'HOLDFAST_TEST_TOOL',
  probe: printsVersion(/^([\d.]+)/),
  sources: [condaForge('actionlint', 'tool')],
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
mkdir -p "$2/bin"; printf '#!/bin/sh\\necho ${VERSION}\\n' >"$2/bin/tool"; chmod +x "$2/bin/tool"
[ ! -e '${file('fail')}' ]`;
  writeFileSync(file('bin/micromamba'), script, { mode: 0o755 });
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await folder.remove();
});

it('installs the pinned version once for concurrent callers, from conda-forge only', async () => {
  const binary = { path: file(`holdfast/actionlint-${VERSION}/bin/tool`), version: VERSION };
  expect(await Promise.all([provideTool(), provideTool()])).toEqual([binary, binary]);
  expect(readFileSync(file('calls'), 'utf8')).toMatch(
    new RegExp(`^.* --override-channels --channel conda-forge actionlint==${VERSION}\n$`),
  );
});

it('does not use an installation that failed halfway', async () => {
  writeFileSync(file('fail'), '');
  await expect(provideTool()).rejects.toThrow(
    /Tried: .* package actionlint: micromamba create ended with 1$/,
  );
  rmSync(file('fail'));
  await provideTool();
  expect(readFileSync(file('calls'), 'utf8').match(/^create/gm)).toHaveLength(2);
});

it('names micromamba if it is missing', async () => {
  vi.stubEnv('PATH', file('empty'));
  await expect(provideTool()).rejects.toThrow(/set HOLDFAST_TEST_TOOL .*: micromamba is not in PATH$/);
});
