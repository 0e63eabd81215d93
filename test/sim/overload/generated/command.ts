/**
 * Runs the flood that a seed draws, and exits with 1 if a healthy application has lost a lock or a session, or has
 * got an error that the manual doesn't allow. `npm run search` starts this command.
 *
 *   node test/sim/overload/generated/command.ts SEED
 */
import { drawScenario, runScenario } from './scenario.ts';

const seed = Number(process.argv[2]);
if (!Number.isSafeInteger(seed)) throw new Error(`the seed must be an integer, not "${process.argv[2]}"`);

const scenario = drawScenario(seed);
console.log(`scenario: ${JSON.stringify(scenario)}`);
const problems = Object.entries(await runScenario(scenario));
for (const [problem, count] of problems) console.log(`${problem} (${count} times)`);
process.exitCode = problems.length > 0 ? 1 : 0;
