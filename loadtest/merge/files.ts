/** Reads the results of several drivers, and checks that they belong together. */
import { z } from 'zod';
import { ConfigError } from '../../src/platform/config/error.ts';
import { readText } from '../../src/platform/config/text-file.ts';
import { START_SKEW_MS_MAX } from '../drive.ts';
import { type Driver, type LoadResult, mergeResults } from '../results/result.ts';
import { fieldsOf } from '../transport/target.ts';

const FILE_BYTES_MAX = 256 * 1024 * 1024;

const fields = (names: string, schema: z.ZodType): Record<string, z.ZodType> =>
  Object.fromEntries(names.split(' ').map((name) => [name, schema]));
const counts = z.record(z.string(), z.number());
const latency = z.object({ histogram: z.base64().min(1) });

/** What a merge reads of a `LoadResult`. */
export const resultSchema = z.object({
  ...fields('seconds processes sockets offered achieved answered withoutResponse cut unsent', z.number()),
  ...fields('cpuSeconds fromWallMs toWallMs', z.number()),
  ...fields('errors refusals', counts),
  ...fields('latency handOff failures sendLag', latency),
  ...fields('sentByKind skippedByKind', counts.optional()),
  demand: z
    .object({
      ...fields('shares slack', counts),
      ...fields('followers cycleSeconds warmupSeconds inFlightMissing', z.number()),
      rateMax: z.number().optional(),
      hottest: z.object(fields('acquiresPerOp holdMs roundTrips permits', z.number())).optional(),
    })
    .optional(),
  byOp: z.record(z.string(), latency),
  safety: z.object({ ...fields('twoHolders fallingFences', z.number()), examples: z.array(z.string()) }),
  timeline: z.array(latency.extend(fields('atSeconds sent answered errors', z.number()))),
});

/** Returns one result for each driver. @throws ConfigError if one is invalid, missing or given twice */
export function readResults<T extends { readonly driver: Driver }>(
  paths: readonly string[],
  command: string,
  shape: z.ZodRawShape,
): T[] {
  const schema = z.object({ driver: z.object({ id: z.string(), of: z.int() }), ...shape });
  const results = paths.flatMap((path) => {
    const found = objectsIn(readText(path, 'the result', FILE_BYTES_MAX));
    const [issue] = found.flatMap((one) => schema.safeParse(one).error?.issues ?? []);
    if (found.length > 0 && issue === undefined) return found as T[];
    const cause = issue === undefined ? '' : `: ${issue.path.join('.')} is missing or invalid`;
    throw new ConfigError(`${path} has no complete JSON result of one driver of holdfast ${command}${cause}`);
  });
  if (new Set(results.map(({ driver }) => driver.id)).size < results.length)
    throw new ConfigError('--merge was given the result of one driver twice');
  const short = results.find(({ driver }) => driver.of > 1 && driver.of !== results.length);
  if (short === undefined) return results;
  throw new ConfigError(
    `the run had --drivers ${short.driver.of}, but --merge found the results of ${results.length}`,
  );
}

/** The text is one JSON document, or a log with a line of JSON for each driver, which may follow a pod's name. */
function objectsIn(text: string): object[] {
  const whole = fieldsOf(text);
  if (typeof whole === 'object' && Object.keys(whole).length > 0) return [whole];
  return (text.match(/\{"(?:format|workload)":[^\n]*/g) ?? []).map((line) => fieldsOf(line));
}

export function checkSame<T>(results: readonly T[], what: string, of: (result: T) => unknown): void {
  if (new Set(results.map((result) => JSON.stringify(of(result)))).size > 1)
    throw new ConfigError(`the results cannot be merged, because their ${what} differ`);
}

/** Rates add up only if the drivers ran at the same time. */
export function mergeConcurrent(results: readonly LoadResult[]): LoadResult {
  const starts = results.map(({ fromWallMs }) => fromWallMs);
  const skewMs = Math.max(...starts) - Math.min(...starts);
  if (skewMs > START_SKEW_MS_MAX)
    throw new ConfigError(
      `the drivers started ${(skewMs / 1000).toFixed(1)} s apart; give them the same --start-at`,
    );
  // A driver that was stopped early sent nothing in the remaining time.
  const seconds = Math.max(...results.map((one) => one.seconds));
  const overWholeTime = results.map((one) => ({
    ...one,
    offered: (one.offered * one.seconds) / seconds,
    achieved: (one.achieved * one.seconds) / seconds,
  }));
  try {
    return mergeResults(overWholeTime);
  } catch (error) {
    throw new ConfigError(`the results cannot be merged, because one is damaged: ${String(error)}`);
  }
}
