/**
 * Parses workload files, which describe what the clients of a run do. docs/reference/load.md documents the
 * format, and workloads/ has the built-in files.
 *
 * A client runs the cycle of its part once per arrival:
 *
 *   arrival (open model) ─► step 1 ─ response ─► step 2 … ─► idle until its next arrival
 *
 * Arrivals follow the clock and never wait for responses.
 */
import { readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { z } from 'zod';
import { ConfigError } from '../src/platform/config/error.ts';
import { findWord } from '../src/platform/config/fixed-words.ts';
import { oneOf, strict } from '../src/platform/config/schema.ts';
import { configErrorOf, readYaml } from '../src/platform/config/yaml.ts';
import { LIMITS } from '../src/platform/limits.ts';
import { PROFILES } from './schedule/profile.ts';
import { dataFile } from './data-files.ts';

const CALLS = [
  ...['acquire', 'renew', 'release', 'get', 'cached'],
  ...['session.open', 'session.keepalive', 'session.end'],
] as readonly Call[];
export type Call =
  'acquire' | 'renew' | 'release' | 'get' | 'cached' | 'session.open' | 'session.keepalive' | 'session.end';

export interface Lock {
  readonly mode: 'exclusive' | 'shared' | 'semaphore';
  /** The number of permits of a semaphore; otherwise 0. */
  readonly limit: number;
  /** 0 fails at once if the lock is held. */
  readonly waitMs: number;
  readonly ttlMs: number;
}

export interface CallStep extends Lock {
  readonly call: Call;
  /** The number of names on which the call is made at once. */
  readonly times: number;
}

/** A pause whose length in ms is uniformly distributed between the two values. */
export interface HoldStep {
  readonly call: 'hold';
  readonly ms: readonly [number, number];
}

export type Step = CallStep | HoldStep;

export interface Part {
  readonly weight: number;
  /** The setup, which runs once for every name before the load starts. */
  readonly before: readonly CallStep[];
  readonly cycle: readonly Step[];
  readonly after: readonly CallStep[];
}

/** With `own`, each client has private names. */
export type Popularity = 'own' | 'uniform' | { readonly zipf: number };

/** The 16 bytes of a UUID, or 22 characters as the TypeScript client sends them. */
export type TokenFormat = 'uuid' | 'text';

export interface Workload {
  readonly name: string;
  readonly about: string;
  readonly parts: readonly Part[];
  readonly popularity: Popularity;
  /** Whether binary acquires and renewals subscribe to the events of their claims. JSON always does. */
  readonly events: boolean;
  readonly tokens: TokenFormat;
  /** The error codes that the workload expects and that do not count as errors. */
  readonly expect: readonly string[];
  /** Settings that flags can override. */
  readonly defaults: Defaults;
}

const STEP = `one of ${CALLS.join(', ')}, or hold: ms`;
const MS = 'whole milliseconds';
const TTL = `whole milliseconds, ${LIMITS.ttlMsMin}–${LIMITS.ttlMsMax}`;
const COUNT = 'a whole number above 0';
const count = z.int(COUNT).min(1, COUNT);
const positive = z.number('a number above 0').positive('a number above 0');
const ms = z.int(MS).min(0, MS);
const ttl = z.int(TTL).min(LIMITS.ttlMsMin, TTL).max(LIMITS.ttlMsMax, TTL);
const list = 'a list of steps';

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
const partShape = {
  before: steps.default([]),
  cycle: steps.min(1, 'at least one step'),
  after: steps.default([]),
};

/** The size of the run. Flags override these settings. */
const defaultsShape = {
  protocol: oneOf(['binary', 'json', 'http'], 'binary, json or http').optional(),
  profile: oneOf(PROFILES, PROFILES.join(', ')).optional(),
  rate: positive.optional(),
  from: positive.optional(),
  to: positive.optional(),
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
  popularity: z
    .union([oneOf(['own', 'uniform']), z.strictObject({ zipf: z.number().min(0).max(10) })], {
      error: () => 'own, uniform, or zipf: 0–10',
    })
    .default('own'),
  events: z.boolean('true or false').default(false),
  tokens: oneOf(['uuid', 'text'], 'uuid or text').default('uuid'),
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

export function workloadNames(): string[] {
  return readdirSync(dataFile('workloads'))
    .filter((file) => file.endsWith('.yaml'))
    .map((file) => basename(file, '.yaml'))
    .sort();
}

/**
 * @param nameOrFile the name of a built-in workload, or the path of a file
 * @throws ConfigError that names the file and the invalid setting
 */
export function readWorkload(nameOrFile: string): Workload {
  const isFile = /[/\\.]/.test(nameOrFile);
  const path = isFile ? nameOrFile : join(dataFile('workloads'), `${nameOrFile.toLowerCase()}.yaml`);
  return parseWorkload(readYaml(path, 'the workload file'), basename(path, '.yaml'), path);
}

export function parseWorkload(content: unknown, name: string, where = name): Workload {
  const parsed = fileSchema.safeParse(content);
  if (!parsed.success) throw configErrorOf(parsed.error, where, content);
  const file = parsed.data;
  const parts = file.mix ?? [
    { weight: 1, before: file.before ?? [], cycle: file.cycle!, after: file.after ?? [] },
  ];
  const toStep = (step: ParsedStep): Step => stepOf(step, file);
  const toCalls = (all: readonly ParsedStep[]): CallStep[] =>
    all.map(toStep).filter((step): step is CallStep => step.call !== 'hold');
  const all = parts.map((part) => ({
    weight: part.weight,
    before: toCalls(part.before),
    cycle: part.cycle.map(toStep),
    after: toCalls(part.after),
  }));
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
    expect: file.expect,
    defaults: defaultsSchema.parse(file),
  };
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
    times: own.times ?? 1,
    mode,
    limit: mode === 'semaphore' ? (own.limit ?? file.limit ?? 1) : 0,
    waitMs: own.waitMs ?? file.waitMs ?? 0,
    ttlMs: own.ttlMs ?? file.ttlMs ?? LIMITS.ttlMsDefault,
  };
}

/**
 * The number of ops per arrival of the part. A renewal or release counts once for each lock that the client
 * holds at that point. Ending a session releases all its locks with one op.
 */
export function opsOf({ before, cycle }: Pick<Part, 'before' | 'cycle'>): number {
  let held = before.reduce((sum, step) => sum + (step.call === 'acquire' ? step.times : 0), 0);
  let ops = 0;
  for (const step of cycle) {
    if (step.call === 'hold') continue;
    ops += step.call === 'renew' || step.call === 'release' ? held : step.times;
    if (step.call === 'acquire') held += step.times;
    if (step.call === 'release' || step.call === 'session.end') held = 0;
  }
  return ops;
}

/** Whether the steps end while locks are held. */
export function leavesLocks({ parts }: Workload): boolean {
  const changesClaims = ({ call }: Step): boolean => ['acquire', 'release', 'session.end'].includes(call);
  return parts.some(
    ({ before, cycle, after }) => [...before, ...cycle, ...after].findLast(changesClaims)?.call === 'acquire',
  );
}
