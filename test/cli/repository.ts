/** A copy of the checkout to install from. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { ROOT } from '../../harness/servers/holdfast.ts';

const run = promisify(execFile);

/** Creates a Git repository with the tracked files as they are now, committed or not. Returns its URL. */
export async function makeRepository(path: string): Promise<string> {
  const { stdout } = await run('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
    cwd: ROOT,
  });
  const files = stdout.split('\0').filter((file) => file !== '' && existsSync(join(ROOT, file)));
  await mkdir(path);
  for (const file of files) await cp(join(ROOT, file), join(path, file));
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost'];
  await run('git', ['init', '--quiet'], { cwd: path });
  await run('git', ['add', '--all'], { cwd: path });
  await run('git', [...author, 'commit', '--quiet', '--message', 'All'], { cwd: path });
  return `git+${pathToFileURL(path)}`;
}
