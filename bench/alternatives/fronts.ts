/**
 * `--fronts`: measures the cost of HTTP and JSON, compared with the binary protocol, version 0.1.0, `--front
 * node`, a bare server and a bare etcd writer, all at the same P95.
 */
import { HELLO, HELLO_FRAMES } from './adapters/hello.ts';
import { HOLDFAST, HOLDFAST_JSON, NODE_FRONT, RELEASED } from './adapters/holdfast/holdfast.ts';
import { NESTED_TXN } from './adapters/nested-txn.ts';
import type { Alternative } from './alternative.ts';
import type { Times } from './session.ts';
import type { Figures } from './table.ts';

/** Fewer names than usual, because they are prepared again for each of about fifty loads. */
const NAMES = 32_768;

export const FRONTS: readonly Alternative[] = [
  ...HOLDFAST,
  HOLDFAST_JSON,
  ...NODE_FRONT,
  ...RELEASED,
  HELLO,
  HELLO_FRAMES,
  NESTED_TXN,
].map((peer) => ({ ...peer, names: NAMES }));

/** These settings take about five minutes on a quiet machine. */
export const FRONT_TIMES = {
  runs: 2,
  seconds: 3,
  sweepSeconds: 1,
  warmupSeconds: 1,
  rateSeconds: 0,
} as const;
export const FRONT_P95_MS: NonNullable<Times['p95Ms']> = 25;

/** [row, factor, baseline]: the row must reach at least `factor` times the rate of the baseline. */
const TARGETS: readonly (readonly [string, number, string])[] = [
  ['holdfast-http', 0.5, 'hello'],
  ['holdfast-http', 3, 'release-http'],
  ['holdfast-1', 3, 'release-1'],
  ['holdfast-json', 0.5, 'holdfast'],
  ['holdfast-json', 1, 'nested-txn'],
  ['node', 0.5, 'holdfast'],
];

/** One line for each target, with the CPU time of the servers. */
export function frontVerdicts(rows: readonly Figures[]): string[] {
  return TARGETS.map(([key, target, than]) => {
    const [row, other] = [key, than].map((wanted) => rows.find((one) => one.key === wanted));
    if (row === undefined || other === undefined || row.missing !== undefined || other.missing !== undefined)
      return `not judged  ${key} ≥ ${target} × ${than}`;
    const ratio = row.opsPerSecond / other.opsPerSecond;
    const verdict = ratio >= target ? 'met   ' : 'MISSED';
    const costs = `${serverMicroseconds(row)} and ${serverMicroseconds(other)} µs of server CPU time per op`;
    return `${verdict}  ${row.name} ≥ ${target} × ${other.name}: ${ratio.toFixed(2)} × (${costs})`;
  });
}

function serverMicroseconds({ cores, opsPerSecond }: Figures): string {
  const servers = Object.entries(cores).filter(([label]) => label !== 'load');
  return ((servers.reduce((sum, [, used]) => sum + used, 0) * 1e6) / opsPerSecond).toFixed(1);
}
