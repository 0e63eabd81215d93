/**
 * A process that pauses for 1.4 s is evicted, and a busy machine causes such pauses. A test that asserts that
 * nobody was evicted runs a copy of the program that waits longer for a rebuttal.
 */
import { mkdtemp, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { mustRun } from '../../src/cli/dev/programs/provide.ts';
import { ROOT } from './holdfast.ts';

/** With the second of silence before a vote, an eviction still comes sooner than the end of a lease. */
const GRACE_MS = 2_000;
const FILES_WITH_LIMITS = /^bundle\/.*\.js$|\blimits\.js$/;

/**
 * Copies a built version into `parent`, and returns the copy as a `program` for servers. The limit can't be
 * changed at run time, because the bundles don't export it. Releases without evictions are copied unchanged.
 */
export async function withLongGrace(parent: string, program = ROOT): Promise<string> {
  const copy = await mkdtemp(join(parent, 'program-'));
  const dist = join(copy, 'dist');
  for (const name of ['node_modules', 'package.json']) await symlink(join(program, name), join(copy, name));
  await mustRun('cp', ['-R', 'dist', dist], program);
  const names = await readdir(dist, { recursive: true });
  for (const name of names.filter((one) => FILES_WITH_LIMITS.test(one))) {
    const code = await readFile(join(dist, name), 'utf8');
    await writeFile(join(dist, name), code.replaceAll(/\bsilentGraceMs: ?\d+/g, `silentGraceMs:${GRACE_MS}`));
  }
  return copy;
}
