import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { writeTarball } from '../../tools/server-files.js';
import { useFolder } from '../folder.ts';

const folder = useFolder();

it("packs files that every user can read, whatever the packer's umask", async () => {
  mkdirSync(join(folder, 'package/dist'), { recursive: true, mode: 0o700 });
  writeFileSync(join(folder, 'package/dist/data'), '', { mode: 0o600 });
  writeFileSync(join(folder, 'package/dist/program'), '', { mode: 0o700 });
  await writeTarball(join(folder, 'package'), join(folder, 'package.tgz'));
  const listing = execFileSync('tar', ['-tvzf', 'package.tgz'], { cwd: folder, encoding: 'utf8' });
  expect(listing.match(/^\S+/gm)!.sort()).toEqual(['-rw-r--r--', '-rwxr-xr-x', 'drwxr-xr-x', 'drwxr-xr-x']);
});
