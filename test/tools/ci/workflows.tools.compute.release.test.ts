import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';

test('actionlint accepts the GitHub workflows', async () => {
  const { path } = await provideTool('actionlint');
  const { status, stdout, stderr } = spawnSync(path, { cwd: ROOT, encoding: 'utf8' });
  expect({ status, output: stdout + stderr }).toEqual({ status: 0, output: '' });
});
