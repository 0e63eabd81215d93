/** `npm run bench -- overload`: what a cluster completes under excess load, and what a small application sees. */
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import { recordsText, recordText } from '../../../loadtest/report/report.ts';
import { interleave, summarize } from '../../runner/interleave.ts';
import { namesAmong, number, numbers, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { programsOption, variantsOf } from '../../runner/versions.ts';
import { CASES } from './cases.ts';
import { measureFloods } from './flood.ts';

const NAMES = Object.keys(CASES);

const command = scenarioCommand('overload')
  .argument('[case,…]', 'the floods to run', namesAmong(NAMES), NAMES)
  .option('--factors <n,…>', 'offered loads, as multiples of the measured capacity', numbers, [3])
  .option('--seconds <s>', 'the measured time of a flood', number, 15)
  .option(
    '--warmup <s>',
    "each measurement of the capacity, and the flood's unmeasured start, take this long",
    number,
    5,
  )
  .addOption(programsOption())
  .option('--runs <n>', 'runs of each case', number, 1)
  .parse();
const options = command.opts<
  Record<'seconds' | 'warmup' | 'runs', number> & { factors: number[]; program: string }
>();

/** The floods of a case share one cluster, unless each of them kills a process. */
function factorsByCluster(name: string): number[][] {
  return CASES[name].fault === 'kill' ? options.factors.map((factor) => [factor]) : [options.factors];
}

const cases = await variantsOf(command.processedArgs[0] as string[], options.program);
const variants = cases.flatMap(({ label, name, program }) =>
  factorsByCluster(name).map((factors) => {
    const labels = factors.map((factor) => (options.factors.length > 1 ? `${label} ${factor} ×` : label));
    return { name, program, factors, labels };
  }),
);

await runScenario(command, async (cluster) => {
  const runs = await interleave(variants, options.runs, async (variant) => {
    const floods = await measureFloods(cluster, CASES[variant.name], { ...options, ...variant });
    for (const [i, figures] of floods.entries()) say(`${variant.labels[i]}: ${recordText(figures)}`);
    return floods;
  });
  const rows = variants.flatMap(({ labels }, i) =>
    labels.map((label, flood) =>
      summarize(
        label,
        runs[i].map((floods) => floods[flood]),
      ),
    ),
  );
  console.log(recordsText(rows.map(({ name, median }) => ({ case: name, ...median }))));
  return { rows };
});
