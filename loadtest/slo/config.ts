/** Reads loadtest/slo.yaml: the profiles and their targets. docs/reference/load.md describes the file. */
import { z } from 'zod';
import { ConfigError } from '../../src/platform/config/error.ts';
import { oneOf, strict } from '../../src/platform/config/schema.ts';
import { configErrorOf, readYaml } from '../../src/platform/config/yaml.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { rateSchema } from '../workload.ts';

const COUNT = 'a whole number above 0';
const POSITIVE = 'a number above 0';
const PART = 'a number from 0 to 1';
const SENTENCE = 'a sentence';
const count = z.int(COUNT).min(1, COUNT);
const positive = z.number(POSITIVE).positive(POSITIVE);
const part = z.number(PART).min(0, PART).max(1, PART);
const seconds = z.number('0 or more seconds').min(0, '0 or more seconds').max(3_600, 'at most 3600 seconds');

const targetsShape = {
  /** Minimum share of the due ops that get the expected response within the measured time. */
  achieved: part.optional(),
  /** Maximum share of the ops of the measured time that fail, are lost or get no response. */
  errorRate: part.optional(),
  /** Maximum latencies, in ms from the intended send time, of the ops that wait for no other client. */
  p50Ms: positive.optional(),
  p95Ms: positive.optional(),
  p99Ms: positive.optional(),
  /** Maximum time from acquire to grant in ms, including the time in the lock's queue. */
  grantP50Ms: positive.optional(),
  grantP95Ms: positive.optional(),
  grantP99Ms: positive.optional(),
  /** Maximum time from the release of a lock with waiters to the next grant, in ms. */
  handOffP50Ms: positive.optional(),
  handOffP95Ms: positive.optional(),
  /** Maximum difference between Holdfast's P50 and the ceiling's P50 at the same rate, in ms. */
  overCeilingP50Ms: positive.optional(),
  /** Maximum P50 of cached reads. */
  cachedP50Ms: positive.optional(),
  /** Minimum ratio of the P50 of strong reads to the P50 of cached reads in the same run. */
  strongOverCached: positive.optional(),
  /** Minimum share of cached reads that are served without querying the lock's owner. */
  cacheHits: part.optional(),
  /** Maximum lag of the audit trail at the end of the load, in ms. */
  auditLagMs: positive.optional(),
};

/** Settings of the load driver. The workload supplies the defaults. */
const sizeShape = {
  protocol: oneOf(['binary', 'json', 'http'], 'binary, json or http').optional(),
  routing: oneOf(['direct'], 'direct').optional(),
  sockets: count.optional(),
  opsPerFrame: count.max(1_000, 'at most 1000').optional(),
  names: count.optional(),
  clients: count.optional(),
  processes: count.max(64, 'at most 64').optional(),
  holdMs: z.number('0 or more ms').min(0, '0 or more ms').optional(),
  ttlMs: count.optional(),
  /** Whether the driver busy-polls its clock, to measure latencies far below a millisecond. */
  spin: z.boolean('true or false').optional(),
  /** `false` is the driver's `--no-sent-once`. */
  sentOnce: z.boolean('true or false').optional(),
};

const profileSchema = strict({
  about: z.string(SENTENCE),
  workload: z.string('the name of a workload, or a YAML file'),
  rate: rateSchema,
  ...sizeShape,
  seconds: seconds.optional(),
  warmupSeconds: seconds.optional(),
  /** Holdfast's `--workers`. If omitted, it has its default of one. */
  workers: count.max(LIMITS.workersMax, `at most ${LIMITS.workersMax}`).optional(),
  /** Number of Holdfast processes on the same etcd. The load's sockets are spread over them. */
  servers: count.max(9, 'at most 9').default(1),
  /** Whether all processes but the first, which gets the load, are restarted during the measured time. */
  rollout: z.boolean('true or false').optional(),
  /** Whether Holdfast has a Redis for cached reads. */
  redis: z.boolean('true or false').default(false),
  /** Whether Holdfast has TLS, an API key, and a rate limit and quotas that the load does not reach. */
  secured: z.boolean('true or false').optional(),
  /** Whether each process keeps an audit log. */
  audit: z.boolean('true or false').optional(),
  /** Whether the processes publish the audit trail to a Kafka broker. */
  kafka: z.boolean('true or false').optional(),
  /** Whether to measure the ceiling (the bare journal) at the same rate too. */
  ceiling: z.boolean('true or false').default(false),
  /** The profile is not a service level: it runs only with `--stretch` or when `--only` names it. */
  stretch: z.boolean('true or false').optional(),
  targets: strict(targetsShape),
  /** Targets that `--stretch` adds or tightens. */
  stretchTargets: strict(targetsShape).optional(),
}).superRefine((profile, context) => {
  if (profile.secured === true && profile.servers > 1)
    context.addIssue({ code: 'custom', path: ['servers'], message: '1, where secured is true' });
  if (profile.rollout === true && profile.servers < 2)
    context.addIssue({ code: 'custom', path: ['servers'], message: 'at least 2, where rollout is true' });
  const { overCeilingP50Ms } = { ...profile.targets, ...profile.stretchTargets };
  if (overCeilingP50Ms === undefined || profile.ceiling) return;
  context.addIssue({
    code: 'custom',
    path: ['ceiling'],
    message: 'true, where overCeilingP50Ms is a target',
  });
});

const runs = count.max(100, 'at most 100');

const fileSchema = strict({
  seconds,
  warmupSeconds: seconds,
  runs,
  targets: strict(targetsShape).default({}),
  /** What `--stretch` changes for all profiles. */
  stretch: strict({
    seconds: seconds.optional(),
    runs: runs.optional(),
    targets: strict(targetsShape).optional(),
  }).optional(),
  quick: strict({
    rate: rateSchema.default(4_000),
    seconds: seconds.default(1),
    warmupSeconds: seconds.default(0.5),
    sockets: count.default(8),
    names: count.default(4_096),
    clients: count.default(256),
  }).prefault({}),
  profiles: z
    .record(z.string().regex(/^[a-z][a-z0-9-]{0,30}$/), profileSchema, 'profiles by name')
    .refine((profiles) => Object.keys(profiles).length > 0, 'at least one profile'),
});

export type Targets = { readonly [T in keyof typeof targetsShape]?: number | undefined };
export type TargetName = keyof typeof targetsShape;
type ParsedProfile = z.infer<typeof profileSchema>;
export type QuickSettings = z.infer<typeof fileSchema>['quick'];

/** A profile with the file's defaults filled in. */
export interface Profile extends Omit<
  ParsedProfile,
  'seconds' | 'warmupSeconds' | 'targets' | 'stretchTargets'
> {
  readonly name: string;
  readonly seconds: number;
  readonly warmupSeconds: number;
  readonly targets: Targets;
}

export interface SloConfig {
  readonly runs: number;
  readonly quick: QuickSettings;
  readonly profiles: readonly Profile[];
}

/** @throws ConfigError that names the file and the invalid setting */
export function readSloConfig(path: string, isStretch = false): SloConfig {
  return parseSloConfig(readYaml(path, 'the SLO file'), path, isStretch);
}

export function parseSloConfig(content: unknown, where: string, isStretch = false): SloConfig {
  const parsed = fileSchema.safeParse(content);
  if (!parsed.success) throw configErrorOf(parsed.error, where, content);
  const file = parsed.data;
  const profiles = Object.entries(file.profiles).map(([name, { stretchTargets, ...profile }]) => {
    const isStretched = isStretch || profile.stretch === true;
    const stretch = isStretched ? file.stretch : undefined;
    return {
      ...profile,
      name,
      seconds: profile.seconds ?? stretch?.seconds ?? file.seconds,
      warmupSeconds: profile.warmupSeconds ?? file.warmupSeconds,
      targets: {
        ...file.targets,
        ...stretch?.targets,
        ...profile.targets,
        ...(isStretched && stretchTargets),
      },
    };
  });
  const short = profiles.find((profile) => profile.seconds < 1);
  if (short !== undefined)
    throw new ConfigError(`${where}: ${short.name} is measured for less than a second`);
  return { runs: (isStretch ? file.stretch?.runs : undefined) ?? file.runs, quick: file.quick, profiles };
}
