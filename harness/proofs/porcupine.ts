/** Builds and runs the linearizability checker in porcupine/main.go. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { provide, type Binary } from '../../src/cli/dev/programs/provisioner.ts';
import { goBuild } from '../../src/cli/dev/programs/sources.ts';
import { ROOT } from '../servers/holdfast.ts';
import { pinned } from '../servers/programs/pinned.ts';
import type { Attempt } from './history.ts';

const MODULE = 'github.com/anishathalye/porcupine';

/** True if test/servers/setup.ts could not build the checker. In CI that fails the whole run. */
export const porcupineMissing = (process.env['HOLDFAST_PORCUPINE_MISSING'] ?? '') !== '';

/** @throws Error: Go is missing, or the build failed */
export async function providePorcupine(): Promise<Binary> {
  const main = await readFile(join(ROOT, 'harness/proofs/porcupine/main.go'), 'utf8');
  // A changed model must not find the old program in the cache.
  const name = `porcupine-${createHash('sha256').update(main).digest('hex').slice(0, 8)}`;
  const source = goBuild(name, pinned('go.mod', MODULE), MODULE, main);
  return provide({ title: 'the Porcupine checker', sources: [source] });
}

/**
 * Returns one line for each lock whose history is not linearizable. Without the checker it returns none, so
 * that fault tests still run their other checks; porcupine.etcd.leases.release.test.ts is then a counted skip.
 */
export async function checkLinearizable(history: readonly Attempt[]): Promise<string[]> {
  if (history.length === 0) throw new Error('the history is empty');
  if (porcupineMissing) return [];
  const running = promisify(execFile)((await providePorcupine()).path);
  // If the checker exits before it has read everything, its exit code and stderr say why.
  running.child.stdin!.on('error', () => undefined).end(JSON.stringify(history));
  return JSON.parse((await running).stdout) as string[];
}
