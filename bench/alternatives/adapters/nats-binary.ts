/**
 * Where to get a NATS server from: what the environment names, what is
 * installed, else it is built with Go, once.
 *
 *   HOLDFAST_NATS ─► PATH (≥ 2.10) ─► cache ─► go install ─► Unavailable
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { provideGoProgram } from '../../../src/cli/dev/programs/go-program.ts';
import { Unavailable } from '../alternative.ts';

const run = promisify(execFile);
const NATS = { name: 'nats-server', source: 'github.com/nats-io/nats-server/v2', version: '2.14.9' };
/** sync_interval "always" came with it. */
const VERSION_MIN = [2, 10] as const;

/** The path of a NATS server that runs. Throws Unavailable. */
export async function provideNats(): Promise<string> {
  const named = process.env['HOLDFAST_NATS'];
  if (named !== undefined && named !== '') {
    if (await isUsable(named)) return named;
    throw new Unavailable(`HOLDFAST_NATS names ${named}, which is no NATS server that can be run`);
  }
  if (await isUsable(NATS.name)) return NATS.name;
  try {
    return await provideGoProgram(NATS);
  } catch (error) {
    throw new Unavailable((error as Error).message, error);
  }
}

async function isUsable(path: string): Promise<boolean> {
  try {
    const { stdout } = await run(path, ['--version'], { timeout: 10_000 });
    const [major, minor] = (/v(\d+)\.(\d+)\./.exec(stdout) ?? []).slice(1).map(Number);
    return major > VERSION_MIN[0] || (major === VERSION_MIN[0] && minor >= VERSION_MIN[1]);
  } catch {
    return false;
  }
}
