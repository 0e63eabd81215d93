/**
 * Parses workload files, which describe what the clients of a run do. loadtest/README.md documents the
 * format, and workloads/ has the built-in files.
 *
 * A client runs the cycle of its part once per arrival:
 *
 *   arrival (open model) ─► step 1 ─ response ─► step 2 … ─► idle until its next arrival
 *
 * Arrivals follow the clock and never wait for responses.
 */
import { readdirSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { z } from 'zod';
import { CODES } from '../src/platform/errors.ts';
import { ConfigError, shown } from '../src/platform/config/error.ts';
import { findWord } from '../src/platform/config/fixed-words.ts';
import { oneOf, strict } from '../src/platform/config/schema.ts';
import { configErrorOf, readYaml } from '../src/platform/config/yaml.ts';
import { LIMITS } from '../src/platform/limits.ts';
import { PROFILES } from './schedule/profile.ts';
import { numberOf } from './shared-flags.ts';
import { dataFile } from './data-files.ts';
import {
  type Call,
  type CallStep,
  isCall,
  isIdleHold,
  type Lock,
  opsByStep,
  opsOf,
  type Part,
  type Popularity,
  type Step,
  stepsOf,
} from './steps.ts';

export { type Call, type CallStep, type Lock, opsOf, type Part, type Step } from './steps.ts';

const CALLS = [
  ...['acquire', 'renew', 'release', 'get', 'cached'],
  ...['session.open', 'session.keepalive', 'session.end'],
] as readonly Call[];

/** The 16 bytes of a UUID, or 22 characters as the TypeScript client sends them. */
export type TokenFormat = 'uuid' | 'text';

export interface Workload {
  readonly name: string;
  readonly about: string;
  readonly parts: readonly Part[];
  /** That of the workload's names, which the parts without a pool use. */
  readonly popularity: Popularity;
  /** Whether binary acquires and renewals subscribe to the events of their claims. JSON always does. */
  readonly events: boolean;
  readonly tokens: TokenFormat;
  /** The owner label of every acquire; '' = none. */
  readonly owner: string;
  /** The error codes that the workload expects and that do not count as errors. */
  readonly expect: readonly string[];
  /** Settings that flags can override. */
  readonly defaults: Defaults;
  /** The settings of the file that have no effect, as sentences. */
  readonly warnings: readonly string[];
}

const STEP = `one of ${CALLS.join(', ')}, or hold: ms`;
const MS = 'whole milliseconds';
const TTL = `whole milliseconds, ${LIMITS.ttlMsMin}–${LIMITS.ttlMsMax}`;
const COUNT = 'a whole number above 0';
const count = z.int(COUNT).min(1, COUNT);
const positive = z.number('a number above 0').positive('a number above 0');
/** Accepts `23k`, like the flags. */
export const rateSchema = z.preprocess(
  (value) => (typeof value === 'string' && numberOf(value)) || value,
  positive,
);
const ms = z.int(MS).min(0, MS);
const ttl = z.int(TTL).min(LIMITS.ttlMsMin, TTL).max(LIMITS.ttlMsMax, TTL);
const list = 'a list of steps';
const OWNER = `a string of at most ${LIMITS.ownerBytesMax} bytes`;
const owner = z.string(OWNER).refine((label) => Buffer.byteLength(label) <= LIMITS.ownerBytesMax, OWNER);

const lockShape = {
  mode: oneOf(['exclusive', 'shared', 'semaphore'], 'exclusive, shared or semaphore').optional(),
  limit: z.int('1–10000').min(1, '1–10000').max(10_000, '1–10000').optional(),
  waitMs: z.int(MS).min(0, MS).max(LIMITS.waitMsMax, `at most ${LIMITS.waitMsMax}`).optional(),
  ttlMs: ttl.optional(),
};
const timesShape = { times: count.max(1_000, 'at most 1000').optional() };
const HOLD = 'milliseconds, or two numbers [min, max]';
const hold = z.union([ms, z.tuple([ms, ms]).refine(([least, most]) => least <= most)], HOLD);

/** Accepts a step as a bare name or as a name with settings, and normalises it to the second form. */
const stepSchema = z.preprocess(
  (step) => (typeof step === 'string' ? { [findWord(CALLS, step) ?? step]: {} } : step),
  z
    .strictObject(
      {
        ...Object.fromEntries(CALLS.map((call) => [call, strict(timesShape).optional()])),
        acquire: strict({ ...lockShape, ...timesShape }).optional(),
        hold: hold.optional(),
      },
      { error: () => STEP },
    )
    .refine((step) => Object.keys(step).length === 1, STEP),
);
const steps = z.array(stepSchema, list);
const popularitySchema = z.union(
  [oneOf(['own', 'uniform']), z.strictObject({ zipf: z.number().min(0).max(10) })],
  {
    error: () => 'own, uniform, or zipf: 0–10',
  },
);
/** The driver keeps a few numbers for each name. */
const PART_NAMES_MAX = 10_000_000;
const partShape = {
  names: count.max(PART_NAMES_MAX, `at most ${PART_NAMES_MAX}`).optional(),
  popularity: popularitySchema.optional(),
  before: steps.optional(),
  cycle: steps.min(1, 'at least one step'),
  after: steps.optional(),
};

/** The size of the run. Flags override these settings. */
const defaultsShape = {
  protocol: oneOf(['binary', 'json', 'http'], 'binary, json or http').optional(),
  profile: oneOf(PROFILES, PROFILES.join(', ')).optional(),
  rate: rateSchema.optional(),
  from: rateSchema.optional(),
  to: rateSchema.optional(),
  steps: count.optional(),
  seconds: positive.optional(),
  names: count.optional(),
  clients: count.optional(),
  sockets: count.max(60_000, 'at most 60000').optional(),
  opsPerFrame: count.max(1_000, 'at most 1000').optional(),
};
const defaultsSchema = z.object(defaultsShape);
export type Defaults = z.infer<typeof defaultsSchema>;

const fileSchema = strict({
  about: z.string('a sentence'),
  ...defaultsShape,
  ...lockShape,
  popularity: popularitySchema.default('own'),
  events: z.boolean('true or false').default(false),
  tokens: oneOf(['uuid', 'text'], 'uuid or text').default('uuid'),
  owner: owner.default(''),
  expect: z.array(z.string('error codes'), 'a list of codes').default([]),
  before: steps.optional(),
  cycle: partShape.cycle.optional(),
  after: steps.optional(),
  mix: z
    .array(strict({ weight: positive, ...partShape }), 'a list of parts, each with weight and cycle')
    .min(1, 'at least one part')
    .optional(),
}).refine((file) => (file.cycle === undefined) !== (file.mix === undefined), 'either a cycle or a mix');

type ParsedStep = z.infer<typeof stepSchema>;
type ParsedFile = z.infer<typeof fileSchema>;
type ParsedPart = NonNullable<ParsedFile['mix']>[number];

export function workloadNames(): string[] {
  return readdirSync(dataFile('workloads'))
    .filter((file) => file.endsWith('.yaml'))
    .map((file) => basename(file, '.yaml'))
    .sort();
}

export function isWorkloadFile(nameOrFile: string): boolean {
  return /[/\\.]/.test(nameOrFile);
}

/** A relative path starts at `folder`. */
export function workloadIn(folder: string, nameOrFile: string): string {
  return isWorkloadFile(nameOrFile) ? resolve(folder, nameOrFile) : nameOrFile;
}

/**
 * @param nameOrFile the name of a built-in workload, or the path of a file
 * @throws ConfigError that names the file and the invalid setting
 */
export function readWorkload(nameOrFile: string): Workload {
  const isBuiltIn = !isWorkloadFile(nameOrFile);
  if (isBuiltIn && !workloadNames().includes(nameOrFile.toLowerCase()))
    throw new ConfigError(
      `there is no workload ${shown(nameOrFile)}; allowed: the path of a YAML file, or ${workloadNames().join(', ')}`,
    );
  const path = isBuiltIn ? join(dataFile('workloads'), `${nameOrFile.toLowerCase()}.yaml`) : nameOrFile;
  return parseWorkload(readYaml(path, 'the workload file'), basename(path, '.yaml'), path);
}

export function parseWorkload(content: unknown, name: string, where = name): Workload {
  const parsed = fileSchema.safeParse(content);
  if (!parsed.success) throw configErrorOf(parsed.error, where, content);
  const file = parsed.data;
  const toStep = (step: ParsedStep): Step => stepOf(step, file);
  const given = (file.mix ?? [{ weight: 1, cycle: file.cycle! }]).map((part) => ({
    weight: part.weight,
    ...poolOf(part, file),
    before: (part.before ?? file.before ?? []).map(toStep),
    cycle: part.cycle.map(toStep),
    after: (part.after ?? file.after ?? []).map(toStep),
  }));
  const all = given.map(({ before, cycle, after, ...others }) => {
    const part = { ...others, before: before.filter(isCall), cycle, after: after.filter(isCall) };
    return { ...part, cycle: cycle.filter((_, i) => !isIdleHold(part, i)) };
  });
  if (all.some((part) => opsOf(part) === 0)) {
    throw new ConfigError(
      `${where}: a cycle that does nothing: it renews or releases without holding a lock`,
    );
  }
  return {
    name,
    about: file.about,
    parts: all,
    popularity: file.popularity,
    events: file.events,
    tokens: file.tokens,
    owner: file.owner,
    expect: file.expect,
    defaults: defaultsSchema.parse(file),
    warnings: warningsOf(file, all, sizeOf(given) > sizeOf(all)).map((text) => `${where}: ${text}`),
  };
}

/** A part that sets `names` or `popularity` has its own names, and inherits the other setting. */
function poolOf(part: ParsedPart, file: ParsedFile): Pick<Part, 'pool'> {
  if (part.names === undefined && part.popularity === undefined) return {};
  const { popularity = file.popularity, names = popularity === 'own' ? undefined : file.names } = part;
  return { pool: { popularity, names } };
}

function sizeOf(parts: readonly Record<'before' | 'cycle' | 'after', readonly Step[]>[]): number {
  return parts.flatMap(({ before, cycle, after }) => [...before, ...cycle, ...after]).length;
}

function warningsOf(file: ParsedFile, parts: readonly Part[], hasIdleHolds: boolean): string[] {
  const calls = stepsOf({ parts }).filter(isCall);
  const acquires = calls.filter(({ call }) => call === 'acquire');
  const written = [file, ...(file.mix ?? [])]
    .flatMap(({ before = [], cycle = [], after = [] }) => [...before, ...cycle, ...after])
    .flatMap((step) => Object.entries(step) as [string, Partial<CallStep>][]);
  const ofAcquires = written.flatMap(([call, own]) => (call === 'acquire' ? [own] : []));
  const hasSession = calls.some(({ call }) => call === 'session.open');
  const isInherited = (setting: keyof Lock): boolean =>
    ofAcquires.some((own) => own[setting] === undefined) || (setting === 'ttlMs' && hasSession);
  const hasIdleLimit =
    ofAcquires.some(({ limit, mode = file.mode }) => limit !== undefined && mode !== 'semaphore') ||
    (file.limit !== undefined && !acquires.some(({ mode }) => mode === 'semaphore'));
  return [
    hasIdleHolds && '"hold" has no effect in "before" and "after", or while no lock is held',
    hasIdleLimit && '"limit" has no effect without "mode: semaphore"',
    ...(['ttlMs', 'waitMs', 'mode', 'limit'] as const).map(
      (setting) =>
        file[setting] !== undefined &&
        !isInherited(setting) &&
        `"${setting}" has no effect, because no acquire uses it`,
    ),
    ...(['before', 'after'] as const).map(
      (phase) =>
        file[phase] &&
        file.mix?.every((part) => part[phase]) &&
        `"${phase}" has no effect, because every part has its own`,
    ),
    ...written.map(
      ([call, own]) => own.times !== undefined && !hasTimes(call) && `"times" has no effect on ${call}`,
    ),
    hasSession &&
      ofAcquires.some(({ ttlMs }) => ttlMs) &&
      `an acquire's "ttlMs" has no effect within a session`,
    file.events && acquires.length === 0 && '"events" has no effect without an acquire',
    file.tokens === 'text' && acquires.length === 0 && '"tokens" has no effect without an acquire',
    file.owner !== '' && acquires.length === 0 && '"owner" has no effect without an acquire',
    ...parts.flatMap((part) =>
      opsByStep(part).map(
        (ops, i) =>
          ops === 0 &&
          part.cycle[i].call !== 'hold' &&
          `"${part.cycle[i].call}" has no effect, because there is no such lock or session`,
      ),
    ),
    ...file.expect.map(
      (code) => !Object.hasOwn(CODES, code) && `"expect" has ${shown(code)}, which is no error code`,
    ),
  ].filter((warning) => typeof warning === 'string');
}

function hasTimes(call: string): boolean {
  return call === 'acquire' || call === 'get' || call === 'cached';
}

function stepOf(step: ParsedStep, file: ParsedFile): Step {
  const [[call, settings]] = Object.entries(step) as [[Call | 'hold', unknown]];
  if (call === 'hold') {
    const of = settings as number | [number, number];
    return { call, ms: typeof of === 'number' ? [of, of] : of };
  }
  const own = settings as Partial<Omit<CallStep, 'call'>>;
  const mode = own.mode ?? file.mode ?? 'exclusive';
  return {
    call,
    times: hasTimes(call) ? (own.times ?? 1) : 1,
    mode,
    limit: mode === 'semaphore' ? (own.limit ?? file.limit ?? 1) : 0,
    waitMs: own.waitMs ?? file.waitMs ?? 0,
    ttlMs: own.ttlMs ?? file.ttlMs ?? LIMITS.ttlMsDefault,
  };
}
