/**
 * Runs seeds without a test runner, and exits with 1 if one fails. Prints one line of JSON for each seed that fails,
 * and one at the end. The mutations and `npm run search` start this command.
 *
 *   node --single-threaded test/sim/command.ts FROM COUNT [PROFILE|all] [FAILURES_MAX] [FEATURES|none]
 *
 * When every core runs seeds, Node's extra threads for garbage collection and compiling cost more than they save.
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
process.exitCode = failures > 0 ? 1 : 0;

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
