/** A user's project, with the tarball of `npm run pack:client`. */
import { execFile } from 'node:child_process';
import { cp, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, type TestContext } from 'vitest';
import { ROOT } from '../../../harness/servers/holdfast.ts';

/** Returns all that the program printed. Rejects with that if it fails or does not exit by itself. */
export async function runIn(
  cwd: string,
  [program, ...args]: readonly string[],
  variables: NodeJS.ProcessEnv = {},
): Promise<string> {
  const options = { cwd, env: { ...process.env, NO_COLOR: '1', ...variables }, timeout: 400_000 };
  const { stdout, stderr } = await promisify(execFile)(program, args, options).catch(
    (error: Error & { stdout: string }) => expect.fail(`${error.message}\n${error.stdout}`),
  );
  return (stdout + stderr).trim();
}

/** Returns the path of the tarball. */
export function packClient(folder: string): Promise<string> {
  return runIn(folder, [process.execPath, join(ROOT, 'tools/pack-client.js'), folder]);
}

/** Returns the folder of the installed package. */
export async function installClient(tarball: string, project: string): Promise<string> {
  const installed = join(project, 'node_modules/holdfast-client');
  await mkdir(installed, { recursive: true });
  await runIn(installed, ['tar', '-xzf', tarball, '--strip-components=1']);
  await cp(join(ROOT, 'node_modules/ws'), join(project, 'node_modules/ws'), { recursive: true });
  return installed;
}

/** Skips the test if the program can't be provided, except in CI. */
export async function required<T>(program: Promise<T>, { skip }: TestContext): Promise<T> {
  return program.catch((error: Error) => {
    if (process.env['CI'] === 'true') throw error;
    process.stderr.write(`\n!! A test of the client's package is SKIPPED. ${error.message}\n\n`);
    return skip();
  });
}
