/** The text that a load run prints at its end. */
import { percent } from '../report/text.ts';
import { errorsOf, hasErrorsBesidesOverload, isSafe, type LoadResult } from './result.ts';
import type { Waits } from './waits.ts';

const ms = (value: number): string => value.toFixed(2);
const whole = (value: number): string => value.toFixed(0);

export function reportOf(result: LoadResult): string {
  const { latency, sendLag, handOff, failures, safety, refusals: rejections } = result;
  const lines = [
    `offered ${whole(result.offered)} ops/s, achieved ${whole(result.achieved)} ops/s over ${result.seconds} s ` +
      `(${result.workload}, ${result.protocol}, ${result.sockets} sockets, ${opsText(result)})`,
    `latency from the intended send time: p50 ${ms(latency.p50Ms)}  p95 ${ms(latency.p95Ms)}  p99 ${ms(latency.p99Ms)}  ` +
      `p99.9 ${ms(latency.p999Ms)}  max ${ms(latency.maxMs)} ms (includes driver lag: p50 ${ms(sendLag.p50Ms)}, ` +
      `p95 ${ms(sendLag.p95Ms)})`,
    ...byOp(result),
    `no response ${result.withoutResponse}, connection lost ${result.cut}, unsent ${result.unsent}, ` +
      `falling fencing tokens ${safety.fallingFences}, two holders ${safety.twoHolders}, ` +
      `errors ${JSON.stringify(result.errors)}`,
  ];
  if (failures.count > 0)
    lines.push(
      `latency of errors: p50 ${ms(failures.p50Ms)}  p95 ${ms(failures.p95Ms)}  p99 ${ms(failures.p99Ms)} ms`,
    );
  if (Object.keys(rejections).length > 0) lines.push(`expected rejections: ${JSON.stringify(rejections)}`);
  if (handOff.count > 0) {
    lines.push(
      `${handOff.count} hand-offs, from a release to the next grant: p50 ${ms(handOff.p50Ms)}  ` +
        `p95 ${ms(handOff.p95Ms)}  p99 ${ms(handOff.p99Ms)}  max ${ms(handOff.maxMs)} ms`,
    );
  }
  lines.push(`driver's CPU: ${(result.cpuSeconds / result.seconds).toFixed(2)} cores`);
  if (!isSafe(result)) lines.push('NOT SAFE:', ...safety.examples.map((example) => `  ${example}`));
  return lines.join('\n');
}

/** Says what the latencies of the ops leave out. It stands beside a verdict. */
export function waitsText(waits: Waits): string {
  const { acquires, waited, gaveUp, grantP50Ms, grantP95Ms, grantP99Ms } = waits;
  const [p50, p95, p99] = [grantP50Ms, grantP95Ms, grantP99Ms].map((value) =>
    value === null ? 'never' : `${ms(value)} ms`,
  );
  return (
    `${percent(waited / acquires)} of the acquires waited for a lock` +
    `${gaveUp > 0 ? `, and ${percent(gaveUp / acquires)} gave up` : ''}; ` +
    `from acquire to grant: P50 ${p50}, P95 ${p95}, P99 ${p99}`
  );
}

/** Why the run counts as failed, if it does. */
export function failureOf(result: LoadResult): string | undefined {
  if (!isSafe(result)) return `safety violation: ${result.safety.examples.join('; ')}`;
  const { errors, withoutResponse, cut, unsent, knee } = result;
  const failed = errorsOf(result);
  // The step profile overloads the server on purpose.
  if (failed === 0 || (knee && !hasErrorsBesidesOverload(result))) return undefined;
  const counts = { ...errors, 'no response': withoutResponse, 'connection lost': cut, unsent };
  const causes = Object.entries(counts).flatMap(([cause, count]) => (count > 0 ? `${cause} ${count}` : []));
  return `${failed} ops failed: ${causes.join(', ')}`;
}

function opsText({ opsPerFrame, protocol }: LoadResult): string {
  if (protocol === 'http') return 'one op per request';
  return opsPerFrame === 1 ? 'one op per frame' : `${opsPerFrame} ops per frame`;
}

function byOp({ byOp }: LoadResult): string[] {
  const ops = Object.entries(byOp).filter(([, { count }]) => count > 0);
  if (ops.length < 2) return [];
  const width = Math.max(...ops.map(([op]) => op.length));
  return ops.map(
    ([op, { count, p50Ms, p95Ms, p99Ms }]) =>
      `  ${op.padEnd(width)}  ${String(count).padStart(9)}  p50 ${ms(p50Ms)}  p95 ${ms(p95Ms)}  p99 ${ms(p99Ms)} ms`,
  );
}

/** @param isInconclusive whether the last step says nothing about the servers */
export function kneeOf({ steps: found = [], knee: rate = 0 }: LoadResult, isInconclusive: boolean): string {
  const rows = found.map((step) =>
    [
      step.held ? ' ' : isInconclusive ? '?' : 'x',
      whole(step.rate).padStart(9),
      whole(step.achieved).padStart(10),
      ...[step.p50Ms, step.p95Ms, step.p99Ms].map((value) => ms(value).padStart(8)),
      String(step.errors).padStart(7),
    ].join('  '),
  );
  const head = '    offered    achieved       P50       P95       P99   errors';
  const sustained = `${whole(rate)} ops/s offered were sustained`;
  if (isInconclusive)
    return [head, ...rows, `no knee was found${rate === 0 ? '' : `; ${sustained}`}`].join('\n');
  const knee = rate === 0 ? 'the first step was not sustained' : `the knee: ${sustained}`;
  return [head, ...rows, knee].join('\n');
}
