/** Runs Python, Go and Java for the tests of the clients. test/servers/setup.ts has provided them. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { ROOT } from '../../harness/servers/holdfast.ts';

export const isMissing = (name: string): boolean => (process.env[`HOLDFAST_${name}_MISSING`] ?? '') !== '';

export const pythonMissing = isMissing('PYTHON_TOOLS');
export const goMissing = isMissing('GO');
export const javaMissing = isMissing('JDK');
export const staticcheckMissing = isMissing('STATICCHECK');

export const PYTHON = process.env['HOLDFAST_PYTHON_TOOLS'] ?? '';
export const PYTHON_CLIENT = join(ROOT, 'clients/python');
export const GO_CLIENT = join(ROOT, 'clients/go');
export const DRIVERS = join(ROOT, 'test/conformance/drivers');

/** Nothing may write into the tree, or depend on a workspace above it. */
export const ENV = { ...process.env, PYTHONDONTWRITEBYTECODE: '1', GOWORK: 'off' };

/** Returns the standard output. If the command fails, the error has all its output. */
export function run(cwd: string, command: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  return new Promise((resolve, reject) => {
    // With an empty cache, Go first compiles its standard library, also for the race detector.
    const options = { cwd, env: { ...ENV, ...env }, timeout: 1_500_000 };
    execFile(command[0], command.slice(1), options, (error, stdout) => {
      if (error) reject(new Error(`${error.message}\n${stdout}`));
      else resolve(stdout);
    });
  });
}
