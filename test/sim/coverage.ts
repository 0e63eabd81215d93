/**
 * Runs seeds like command.ts, with the same arguments. Then it prints the blocks of worker/, cluster/ and lock/
 * that no seed has reached.
 *
 *   node test/sim/coverage.ts 0 200
 */
import { readFileSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { stdout } from 'node:process';

const EXCERPT_CHARACTERS = 80;

const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
await import('./command.ts');
for (const { url, functions } of (await session.post('Profiler.takePreciseCoverage')).result) {
  const path = /\/(src\/(?:worker|cluster|lock)\/.*)/.exec(url)?.[1];
  if (path === undefined) continue;
  const text = readFileSync(new URL(url), 'utf8');
  for (const { functionName, ranges } of functions) {
    for (const { startOffset, endOffset } of ranges.filter(({ count }) => count === 0)) {
      const line = text.slice(0, startOffset).split('\n').length;
      const excerpt = text.slice(startOffset, endOffset).replace(/\s+/g, ' ').slice(0, EXCERPT_CHARACTERS);
      stdout.write(`${path}:${line} ${functionName}: ${excerpt}\n`);
    }
  }
}
