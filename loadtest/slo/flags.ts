/** The flags of `holdfast slo` and `npm run slo`. */
import type { Command } from 'commander';
import { addSharedFlags, numberFrom, type SharedFlags } from '../shared-flags.ts';
import { type Members, membersOption } from './members.ts';

export interface SloFlags extends SharedFlags {
  readonly config?: string;
  readonly only?: readonly string[];
  readonly runs?: number;
  readonly seconds?: number;
  readonly warmup?: number;
  readonly quick?: true;
  readonly stretch?: true;
  readonly members: Members;
  readonly out: string;
  readonly nodeArgs: readonly string[];
  readonly redraw?: string;
}

const EXAMPLES = `
Examples:
  holdfast slo --url https://locks.example --quick
  holdfast slo --url https://locks.example --only steady,peak --out report
  holdfast slo --merge first/slo.json second/slo.json --out report

In a checkout, npm run slo without --url starts its own servers, and runs all
service levels. Only then do --members and --node-args apply.

Exits with 0 if every target was met, with 1 if a profile was missed, inconclusive,
skipped or unsafe, with 78 if the settings are invalid, and with 130 after Ctrl-C.
docs/reference/load.md explains slo.yaml and the report.`;

export function addSloFlags(command: Command): Command {
  const words = (text: string): string[] => text.split(/[\s,]+/).filter((word) => word !== '');
  return addSharedFlags(command)
    .description('check whether a running service meets the service levels, and write a report')
    .option('--config <file>', 'profiles and targets (default: the supplied slo.yaml)')
    .option(
      '--only <profile,…>',
      'run these profiles, such as steady,busy,peak,mixed (default: steady)',
      words,
    )
    .option('--stretch', 'use the tighter targets of the stretch goals')
    .addOption(membersOption())
    .option('--runs <n>', 'runs of each profile, interleaved (default: from the file)', numberFrom(1, true))
    .option('--seconds <s>', 'measured time of a run (default: from the file)', numberFrom(1))
    .option('--warmup <s>', 'warm-up before each run (default: from the file)', numberFrom(0))
    .option('--quick', 'smoke test: one short run at a low rate; no target is judged')
    .option('--out <folder>', 'output folder for slo.json, slo.html and figures', 'reports/slo')
    .option('--node-args <flags>', 'Node.js flags for Holdfast, such as --cpu-prof', words, [])
    .option('--redraw <slo.json>', 'regenerate the report from saved results, without measuring')
    .addHelpText('after', EXAMPLES);
}
