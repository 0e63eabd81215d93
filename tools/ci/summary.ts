/** The text at the end of a run of CI. */
import type { Counts, FileResult } from './reporter.ts';
import type { Outcome } from './run-stage.ts';

export interface StageResult extends Outcome {
  readonly name: string;
  readonly ms: number;
}

const SLOWEST_FILES = 10;
/** The summary repeats the first errors of each file, because a log's reader may see only its end. */
const ERRORS_PER_FILE = 3;

/** The last line has the totals, which count only tests. */
export function summaryOf(results: readonly StageResult[]): string {
  const files = results.flatMap(({ name, files }) => files.map((file) => ({ ...file, stage: name })));
  const slowest = files.toSorted((a, b) => b.ms - a.ms).slice(0, SLOWEST_FILES);
  const failed = files.filter((file) => file.failed > 0);
  const leftOut = results.flatMap((result) => result.leftOut ?? []);
  const stageLine = (result: StageResult): string => {
    const counts = result.files.length > 0 ? totalsOf(result.files) : '';
    const failure = result.failure === undefined ? '' : `FAILED: ${result.failure}`;
    return timed(result.ms, [result.name.padEnd(17), counts, failure].filter(Boolean).join('  ').trimEnd());
  };
  const section = (title: string, lines: string[]) => (lines.length > 0 ? [`== ${title}`, ...lines] : []);
  const fileLine = ({ ms, path, stage }: (typeof files)[number]): string => timed(ms, `${path} (${stage})`);
  const totalMs = results.reduce((sum, { ms }) => sum + ms, 0);
  return [
    ...section('slowest files', slowest.map(fileLine)),
    ...section(
      'failed files',
      failed.flatMap((file) => [fileLine(file), ...errorLines(file)]),
    ),
    ...section('stages', [...results.map(stageLine), timed(totalMs, 'total')]),
    ...section(
      `left out for lack of time: ${leftOut.length} files that belong to this change. This runs them`,
      leftOut.length > 0 ? [['npm run ci:full -- --only', ...leftOut].join(' \\\n  ')] : [],
    ),
    totalsOf(files),
  ].join('\n');
}

function errorLines({ errors = [] }: FileResult): string[] {
  return errors.slice(0, ERRORS_PER_FILE).map((error) => `${' '.repeat(12)}${error}`);
}

export function totalsOf(files: readonly Counts[]): string {
  const sum = (key: keyof Counts): string => `${files.reduce((total, file) => total + file[key], 0)} ${key}`;
  return [sum('passed'), sum('failed'), sum('skipped')].join(', ');
}

function timed(ms: number, text: string): string {
  return `${String(Math.round(ms / 1_000)).padStart(6)} s  ${text}`;
}
