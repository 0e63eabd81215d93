/** `npm run bench -- [scenario] [arguments]`: lists the scenarios, or runs one. */
import { fileURLToPath } from 'node:url';
import { aligned } from '../loadtest/report/text.ts';
import { Exit } from '../src/cli/exit.ts';
import { type ScenarioName, SCENARIOS } from './runner/scenarios.ts';

const LIST = `Usage: npm run bench -- [scenario] [arguments]

${aligned(Object.entries(SCENARIOS).map(([name, [, about]]) => [name, about]))}

The default is stores. "SCENARIO --help" lists the arguments of a scenario. The scripts bench:SCENARIO
are short forms, and bench:ceiling is "stores --only ceiling". Results go to reports/bench/SCENARIO.json.
`;

const args = process.argv.slice(2);
if (args[0] === '--help' || args[0] === '-h') console.log(LIST);
const name = args.length === 0 || args[0].startsWith('-') ? 'stores' : args.shift()!;
if (args.includes('--list')) {
  console.log(LIST);
} else if (Object.hasOwn(SCENARIOS, name)) {
  const [program] = SCENARIOS[name as ScenarioName];
  process.argv = [process.execPath, fileURLToPath(program), ...args];
  await import(program.href);
} else {
  console.error(`${name} is not a scenario.\n\n${LIST}`);
  process.exitCode = Exit.usage;
}
