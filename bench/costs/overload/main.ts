/** `npm run bench -- overload`: what a cluster completes under excess load, and what a small application sees. */
import { resolve } from 'node:path';
import { aligned, digits } from '../../../loadtest/report/text.ts';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import { interleave, summarize } from '../../runner/interleave.ts';
import { number, numbers, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { CASES } from './cases.ts';
import { measureFloods } from './flood.ts';

const command = scenarioCommand('overload')
  .argument('[case,…]', 'the floods to run', Object.keys(CASES).join(','))
  .option('--factors <n,…>', 'offered loads, as multiples of the measured capacity', numbers, [3])
  .option('--seconds <s>', 'the measured time of a flood', number, 15)
  .option(
    '--warmup <s>',
    "the warm-up, the capacity's measurement and the flood's start each take this long",
    number,
    5,
  )
  .option('--against <folder>', 'another built checkout, which runs in turns')
  .option('--runs <n>', 'runs of each case', number, 1)
  .parse();
const options = command.opts<
  Record<'seconds' | 'warmup' | 'runs', number> & { factors: number[]; against?: string }
>();

const names = (command.processedArgs[0] as string).split(',');
const unknown = names.find((name) => !Object.hasOwn(CASES, name));
if (unknown !== undefined)
  command.error(`There is no case "${unknown}". Choose from ${Object.keys(CASES).join(', ')}.`);

/** The floods of a case share one cluster, unless each of them kills a process. */
function factorsByCluster(name: string): number[][] {
  return CASES[name].fault === 'kill' ? options.factors.map((factor) => [factor]) : [options.factors];
}

const variants = names.flatMap((name) =>
  factorsByCluster(name).flatMap((factors) => {
    const labels = factors.map((factor) => (options.factors.length > 1 ? `${name} ${factor} ×` : name));
    const own = { name, factors, labels };
    if (options.against === undefined) return [own];
    return [
      own,
      { ...own, labels: labels.map((label) => `${label}, other`), program: resolve(options.against) },
    ];
  }),
);

await runScenario(command, async (cluster) => {
  const runs = await interleave(variants, options.runs, async (variant) => {
    const floods = await measureFloods(cluster, CASES[variant.name], { ...options, ...variant });
    for (const [i, figures] of floods.entries()) {
      const values = Object.entries(figures).map(([metric, value]) => `${metric} ${digits(value)}`);
      say(`${variant.labels[i]}: ${values.join('  ')}`);
    }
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
  const lines = rows.map(({ name, median }) => [
    name,
    ...Object.values(median).map((value) => digits(value)),
  ]);
  console.log(aligned([['case', ...Object.keys(rows[0].median)], ...lines]));
  return { rows };
});
