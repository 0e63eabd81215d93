/** Runs the command line from dist/, as users do. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { ROOT } from '../../harness/servers/holdfast.ts';

/** Ends a command that hangs. Moving all slots can take minutes on a busy machine. */
const HANG_MS = 240_000;

export interface Ran {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * Runs `holdfast …` until it ends. HOLDFAST_… variables of this environment are
 * removed; those in `settings` are added.
 */
export async function holdfast(
  args: readonly string[],
  folder: string,
  settings: Readonly<Record<string, string>> = {},
): Promise<Ran> {
  const own = Object.entries(process.env).filter(([name]) => !name.startsWith('HOLDFAST_'));
  const env = { ...Object.fromEntries(own), ...settings };
  return new Promise((resolve) => {
    const main = join(ROOT, 'dist', 'cli', 'main.js');
    const options = { cwd: folder, env, maxBuffer: 64 * 1024 * 1024, timeout: HANG_MS };
    execFile(process.execPath, [main, ...args], options, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === 'number' ? error.code : -1;
      resolve({ code, stdout, stderr });
    });
  });
}
