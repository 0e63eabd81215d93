/** `npm run bench -- [scenario] [arguments]`: lists the scenarios, or runs one. */
import { fileURLToPath } from 'node:url';
import { aligned } from '../loadtest/report/text.ts';
import { Exit } from '../src/cli/exit.ts';
import { QUESTIONS, type ScenarioName, SCENARIOS } from './runner/scenarios.ts';

function listText(): string {
  const scenarios = Object.entries(SCENARIOS);
  const lines = aligned(scenarios.map(([name, [, about]]) => [name, about])).split('\n');
  const folders = scenarios.map(([, [program]]) =>
    program.href.slice(new URL('.', import.meta.url).href.length),
  );
  const groups = Object.entries(QUESTIONS).map(([question, folder]) =>
    [question, ...lines.filter((_, i) => folder.test(folders[i]))].join('\n'),
  );
  return `Usage: npm run bench -- SCENARIO [arguments]

${groups.join('\n\n')}

"SCENARIO --help" lists the arguments of a scenario.
Results go to reports/bench/SCENARIO.json.
`;
}

const [name = '--list', ...args] = process.argv.slice(2);
if (['--list', '--help', '-h'].includes(name)) {
  console.log(listText());
} else if (Object.hasOwn(SCENARIOS, name)) {
  const [program] = SCENARIOS[name as ScenarioName];
  process.argv = [process.execPath, fileURLToPath(program), ...args];
  await import(program.href);
} else {
  console.error(`${name} is not a scenario.\n\n${listText()}`);
  process.exitCode = Exit.usage;
}
