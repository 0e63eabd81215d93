/** The files that describe a backup, and the check that a backup is complete and undamaged. */
import { createHash } from 'node:crypto';
import { createReadStream, existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as z from 'zod';
import { CommandError, Exit } from '../exit.ts';

export const MANIFEST = 'manifest.json';
export const SUMS = 'SHA256SUMS';
export const UNFINISHED = 'UNFINISHED';

const savedShard = z
  .object({
    name: z.string().regex(/^[a-z0-9-]{1,32}$/),
    engine: z.enum(['etcd', 'embedded']),
    file: z.string(),
    /** The file has all commits up to this revision, and may have later ones. */
    revision: z.int(),
    bytes: z.int(),
    sha256: z.string(),
  })
  .refine(({ name, file }) => file === `${name}.db` || file === `${name}/data.mdb`, 'unexpected file name');

const manifestSchema = z.object({
  version: z.string(),
  cluster: z.string(),
  time: z.iso.datetime(),
  /** The owner of the data folder, if there are embedded shards. Older versions don't record it. */
  owner: z.object({ uid: z.int().min(0), gid: z.int().min(0) }).optional(),
  shards: z.array(savedShard).min(1),
});

export type SavedShard = z.infer<typeof savedShard>;
export type Manifest = z.infer<typeof manifestSchema>;

/** Verifies all checksums of a backup. @throws CommandError */
export async function readVerified(folder: string): Promise<Manifest> {
  const damaged = (why: string): CommandError =>
    new CommandError(Exit.dataError, `the backup in ${folder} can't be restored: ${why}`);
  const read = (file: string): Promise<string | undefined> =>
    readFile(join(folder, file), 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT' && error.code !== 'ENOTDIR') throw error;
      return undefined;
    });
  if (existsSync(join(folder, UNFINISHED))) throw damaged('it is unfinished');
  const [text, sums] = await Promise.all([read(MANIFEST), read(SUMS)]);
  if (text === undefined)
    throw new CommandError(
      Exit.noInput,
      `${folder} has no ${MANIFEST}: name a folder that holdfast shards backup wrote`,
    );
  if (sums === undefined) throw damaged(`${SUMS} is missing, so it is incomplete`);
  const lines = sums.split('\n').map((line) => line.trim().replace(' *', '  '));
  const verify = async (file: string, expected?: string): Promise<void> => {
    if (!existsSync(join(folder, file))) throw damaged(`${file} is missing`);
    const sum = await checksumOf(join(folder, file));
    if (!lines.includes(`${sum}  ${file}`) || sum !== (expected ?? sum))
      throw damaged(`${file} does not match its checksum`);
  };
  await verify(MANIFEST);
  let manifest: Manifest;
  try {
    manifest = manifestSchema.parse(JSON.parse(text));
  } catch (error) {
    const why = error instanceof z.ZodError ? z.prettifyError(error) : (error as Error).message;
    throw damaged(`${MANIFEST} is invalid: ${why.replaceAll(/\s+/g, ' ')}`);
  }
  for (const { file, sha256 } of manifest.shards) await verify(file, sha256);
  return manifest;
}

export async function checksumOf(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path)) hash.update(chunk as Buffer);
  return hash.digest('hex');
}
