/**
 * What released versions have stored, in one folder per release. A folder has the shards of its release, and an
 * archive for each other format that the release introduced or changed.
 *
 * A test creates a missing fixture of the latest release by running that release. Older fixtures are never made
 * again, so don't change or delete them.
 */
import { existsSync, readdirSync } from 'node:fs';
import { mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { create, extract } from 'tar';
import { temporaryFolder } from '../../../../harness/servers/holdfast.ts';
import { LATEST_RELEASE, provideRelease } from '../../../../harness/servers/release.ts';

export const folderOf = (release: string): string => join(import.meta.dirname, release);

/** The releases that have this fixture, and the latest one. */
export function releasesWith(file: string): string[] {
  const found = readdirSync(import.meta.dirname).filter((name) => existsSync(join(folderOf(name), file)));
  return [...new Set([...found, LATEST_RELEASE])];
}

/** @param make writes the archive's files into an empty folder, with the built release in `program` */
export async function unpack(
  archive: { readonly release: string; readonly file: string },
  into: string,
  make: (program: string, folder: string) => Promise<void>,
): Promise<void> {
  const file = join(folderOf(archive.release), archive.file);
  if (!existsSync(file)) {
    const { path: cwd, remove } = await temporaryFolder();
    try {
      await make((await provideRelease(archive.release)).path, cwd);
      await mkdir(folderOf(archive.release), { recursive: true });
      await create({ file, cwd, gzip: { level: 9 }, portable: true }, await readdir(cwd));
    } finally {
      await remove();
    }
  }
  await mkdir(into, { recursive: true });
  await extract({ file, cwd: into });
}
