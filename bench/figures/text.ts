/** The phrases and tables that the generated blocks share. */
import { digits, markdownTable, whole } from '../../loadtest/report/text.ts';
import { type Context, readResult } from './parts.ts';

/** At most three digits, because the machines vary by far more than that: "0.66", "17.4", "967,000". */
export function measured(value: number): string {
  return value < 100 ? digits(value) : count(value);
}

/** The same for what is counted: "54", "18,700". */
export function count(value: number): string {
  return whole(value < 1_000 ? value : Number(value.toPrecision(3)));
}

export const times = (...ms: number[]): string => ms.map(measured).join(' / ');
export const percent = (share: number): string => `${whole(100 * share)} %`;
export const table = (head: string, rows: string[][]): string => markdownTable([head.split(' | '), ...rows]);
export const errorsText = (share = 0): string =>
  share > 0 ? `, with ${Number((100 * share).toPrecision(3))} % errors` : '';

/** "1,510 (1,300–1,990)", or only the value if there was one run. */
export function withRange(value: number, runs: readonly number[]): string {
  const [least, most] = [Math.min(...runs), Math.max(...runs)];
  return count(value) + (least === most ? '' : ` (${count(least)}–${count(most)})`);
}

function versionText({ version, host }: Context, knownHost: string): string {
  return ` (version ${version}${host === knownHost ? '' : `, on ${host}`})`;
}

/** The number of runs and the command of each result, and its machine unless that measured the service levels. */
export function source(...results: Context[]): string {
  return sourceBeside(readResult('gate').host, results);
}

/** Like `source`, after a sentence about the machine. */
export function method(...results: Context[]): string {
  return `${machineText(results)} ${sourceBeside(results[0].host, results)}`;
}

function sourceBeside(knownHost: string, results: readonly Context[]): string {
  const commands = results.map(({ runs, command, isPooled }, i) => {
    const runsText =
      runs === 1 ? 'One run: ' : isPooled ? `All ops of ${runs} runs: ` : `Median of ${runs}: `;
    const shown = i === 0 ? command : command.replace('npm run bench -- ', '');
    const version = results[i].version === results[i + 1]?.version ? '' : versionText(results[i], knownHost);
    return `${runs === results[i - 1]?.runs ? '' : runsText}\`${shown}\`${version}${runs === results[i + 1]?.runs ? ',' : '.'}`;
  });
  return commands.join(' ');
}

/** Names every machine and version among the results, so that a mixture shows. */
function machineText(results: readonly Context[]): string {
  const all = (of: 'host' | 'node'): string => [...new Set(results.map((result) => result[of]))].join(' or ');
  const steal = percent(Math.ceil(100 * Math.max(...results.map((result) => result.steal ?? 0))) / 100);
  return `Servers (Node ${all('node')}, fsync on) and load shared ${all('host')}; steal time ≤ ${steal}.`;
}
