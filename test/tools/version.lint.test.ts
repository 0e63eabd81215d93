import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { VERSION } from '../../src/platform/version.ts';
import { textOf } from '../layout/tree.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';

it('the chart, the image, the clients and the guides have the version of package.json', () => {
  const args = ['tools/sync-version.js', '--check'];
  const { status, stderr } = spawnSync(process.execPath, args, { cwd: ROOT, encoding: 'utf8' });
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
});

it('the latest release in the changelog is that version', () => {
  expect(/^## (\d\S+)/m.exec(textOf('CHANGELOG.md'))?.[1]).toBe(VERSION);
});
