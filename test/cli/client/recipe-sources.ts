/** The code of docs/guides/recipes.md, exactly as it is printed there. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { ROOT } from '../../../harness/servers/holdfast.ts';

const LINES_MAX = 14;
const page = readFileSync(join(ROOT, 'docs', 'guides', 'recipes.md'), 'utf8');

/** Returns the program under a heading. */
export function recipe(heading: string): string {
  const [, code] = /```\w+\n(.*?)```/s.exec(page.split(`## ${heading}\n`)[1])!;
  expect(code.trimEnd().split('\n').length).toBeLessThanOrEqual(LINES_MAX);
  return code;
}

/** The modules that the recipes import. Each one logs what it does. */
const OWN = {
  'log.ts': `import { appendFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
export const log = (line: string): void => appendFileSync('log', line + '\\n');
export const pause = (ms: number, signal?: AbortSignal): Promise<void> => setTimeout(ms, undefined, { signal });`,
  'jobs.ts': `import { existsSync, readdirSync, rmSync } from 'node:fs';
import { log, pause } from './log.js';
export const openJobs = async (): Promise<string[]> => readdirSync('jobs');
export const isOpen = async (job: string): Promise<boolean> => existsSync('jobs/' + job);
export async function work(job: string, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  log('begin ' + job);
  await pause(job.startsWith('slow') ? 600_000 : 50, signal);
  rmSync('jobs/' + job);
}`,
  'lead.ts': `import { log, pause } from './log.js';
export function lead(signal: AbortSignal, _fencingToken: number): Promise<void> {
  log('leader ' + process.pid);
  return pause(600_000, signal);
}`,
  'post.ts': `import { log, pause } from './log.js';
export async function post(mail: string, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  log('begin');
  await pause(100);
  log('end');
}`,
  'deploy.ts': `import { Holdfast } from 'holdfast-client';
import { enter } from './enter.js';
const witness = new Holdfast({ url: 'http://127.0.0.1:7420' });
let earlier: Promise<{ release(): Promise<void> }>[] = [];
for (const holdersMax of [3, 5, 2]) {
  const callers = Array.from({ length: 6 }, () => enter(holdersMax));
  for (const caller of earlier) await (await caller).release();
  let state;
  do state = await witness.get('renderers');
  while (state.holders.length + state.queueLength < callers.length);
  console.log(state.holders.length + ' hold');
  earlier = callers;
}
process.exit();`,
  'mails.ts': `import { send } from './send.js';
await Promise.all(Array.from({ length: 8 }, (_, i) => send('mail ' + i)));`,
};

/** The TypeScript recipes and their modules, by file name. */
export function recipeSources(): Record<string, string> {
  return {
    ...OWN,
    'worker.ts': recipe('A queue worker'),
    'election.ts': recipe('Leader election'),
    'enter.ts': recipe("Changing a semaphore's limit"),
    'send.ts': recipe('Limited access to an API'),
  };
}
