/**
 * Runs seeds without a test runner. Prints one line of JSON for each seed that
 * fails, and one at the end. The test of the mutations starts this command. You can
 * also use it to run many thousand seeds by hand:
 *
 *   node command.js FROM COUNT [PROFILE|all] [FAILURES_MAX] [FEATURES|none]
 *
 * From the root of the project, once per core with different seeds:
 *
 *   npx tsc -p tsconfig.json --noEmit false --outDir build/sim
 *   node --single-threaded --max-semi-space-size=64 build/sim/test/sim/command.js 0 10000 all 3
 *
 * Use a single thread: when every core runs seeds, Node's extra threads for garbage
 * collection and compiling cost more than they save.
 */
import process, { argv, stdout } from 'node:process';
import { parseFeatures } from './features/features.ts';
import type { ProfileName } from './profiles.ts';
import { run } from './run.ts';

const [, , from = '0', count = '10', profile = 'all', failuresMax = '1', features] = argv;

/** Errors of the current seed that would have ended a real process. */
const unhandled: unknown[] = [];
process.on('unhandledRejection', (error) => unhandled.push(error));

let failures = 0;
let seeds = 0;
for (let seed = Number(from); seed < Number(from) + Number(count) && failures < Number(failuresMax); seed++) {
  seeds++;
  const failure = await failureOf(seed, profile === 'all' ? undefined : (profile as ProfileName));
  if (failure === undefined) continue;
  failures++;
  stdout.write(`${JSON.stringify({ seed, ...failure })}\n`);
}
stdout.write(`${JSON.stringify({ seeds, failures })}\n`);

async function failureOf(
  seed: number,
  name?: ProfileName,
): Promise<{ rules: string[]; text: string; contract?: string | undefined } | undefined> {
  unhandled.length = 0;
  try {
    const { violations } = await run(seed, name, parseFeatures(features));
    if (unhandled.length > 0) throw unhandled[0];
    if (violations.length === 0) return undefined;
    const rules = [...new Set(violations.map(({ rule }) => rule))];
    const contract = violations.find(({ text }) => text.includes('contract was violated'))?.text;
    return { rules, text: violations[0].text, contract };
  } catch (error) {
    return {
      rules: ['defect'],
      text: error instanceof Error ? (error.stack ?? error.message) : String(error),
    };
  }
}
