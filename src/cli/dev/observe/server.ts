/** Starts a server that is watched by, or watches, the service, and waits until it answers. */
import { closeSync, openSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Child } from '../servers/children.ts';

const READY_MS = 60_000;
const LOOK_AGAIN_MS = 50;
const RESPONSE_MS = 2_000;
const STOP_MS = 10_000;

export interface ServerPlan {
  /** Its log is `<name>.log` in the folder. */
  readonly name: string;
  readonly folder: string;
  readonly program: string;
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Answers 200 once the server is ready. */
  readonly readyUrl: string;
}

export async function startServer({
  name,
  folder,
  program,
  args,
  env,
  readyUrl,
}: ServerPlan): Promise<Child> {
  const path = join(folder, `${name}.log`);
  const log = openSync(path, 'w');
  const stdio = ['ignore', log, log] as const;
  const child = new Child({ command: program, args, stdio: [...stdio], env: { ...process.env, ...env } });
  closeSync(log);
  for (const until = Date.now() + READY_MS; !(await isReady(readyUrl)); await pause(LOOK_AGAIN_MS)) {
    if (child.isRunning && Date.now() < until) continue;
    await child.stop(STOP_MS);
    const said = (await readFile(path, 'utf8')).trim().split('\n').slice(-3).join(' · ');
    throw new Error(`${name} did not start (${await child.ended}). Its log ends with: ${said}`);
  }
  return child;
}

export function stopServer(child: Child): Promise<void> {
  return child.stop(STOP_MS);
}

async function isReady(url: string): Promise<boolean> {
  try {
    return (await fetch(url, { signal: AbortSignal.timeout(RESPONSE_MS) })).ok;
  } catch {
    return false;
  }
}
