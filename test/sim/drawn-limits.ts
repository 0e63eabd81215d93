/** The limits that each run of the simulation sets. */
import { validateLimits } from '../../src/platform/config/limit-relations.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { PIPED_TTL_MS_MAX } from './actors/piper.ts';
import type { Evictions, LimitChoices, Profile } from './profiles.ts';
import type { Random } from '../../harness/random.ts';

const DEFAULTS = { ...LIMITS };
const { peerPingMs, evictionMsMax, goneGraceMs, silentGraceMs } = LIMITS;
const limits = LIMITS as { -readonly [K in keyof typeof LIMITS]: number };

const CHOICES: LimitChoices = {
  checkpointShareBytes: [DEFAULTS.checkpointShareBytes, 2_000],
  arrivedBytesMax: [DEFAULTS.arrivedBytesMax, 500],
  journalReplayBytes: [DEFAULTS.journalReplayBytes, 200, 0],
  groupCycleMs: [DEFAULTS.groupCycleMs, 100, 0],
  coveredJournalFactor: [1, 2],
  checkpointCycleMs: [DEFAULTS.checkpointCycleMs, 1_000],
  journalTrimBytes: [DEFAULTS.journalTrimBytes, 2_000, 100],
  journalTrimEntries: [DEFAULTS.journalTrimEntries, 2],
  journalEntriesMax: [DEFAULTS.journalEntriesMax, DEFAULTS.journalEntriesMax, 60],
  journalStepEntries: [DEFAULTS.journalStepEntries, 4],
  listRowsMax: [DEFAULTS.listRowsMax, 3],
  scanStepMs: [DEFAULTS.scanStepMs, 0],
  listPageBytesMax: [DEFAULTS.listPageBytesMax, 300],
  postponedExpiriesMax: [DEFAULTS.postponedExpiriesMax, 2],
  takeoverStepBytes: [DEFAULTS.takeoverStepBytes, 500],
  ttlRestartRowsMax: [DEFAULTS.ttlRestartRowsMax, 1],
  usageRowsAtOnceMax: [DEFAULTS.usageRowsAtOnceMax, 1],
  usageStepRows: [DEFAULTS.usageStepRows, 1],
  handoverBytesMax: [DEFAULTS.handoverBytesMax, 2_000],
  movesAtOnceBytesMax: [DEFAULTS.movesAtOnceBytesMax, 500],
  standbyCheckMs: [DEFAULTS.standbyCheckMs, 0, 0],
  standbyStepBytes: [DEFAULTS.standbyStepBytes, 200],
  standbyPageEntries: [DEFAULTS.standbyPageEntries, 2],
  standbyQuietMs: [DEFAULTS.standbyQuietMs, 0, 0],
  takeoverQuietMs: [500],
  standbyRestMs: [300],
  undoRowsMin: [0, 0, 3],
  largeLoadBytesMin: [DEFAULTS.largeLoadBytesMin, 1],
  takeoverGroupBytes: [DEFAULTS.takeoverGroupBytes, 100],
  publisherMs: [DEFAULTS.publisherMs, 2_500],
  trailPageEntries: [DEFAULTS.trailPageEntries, 20],
  trailPageKeys: [DEFAULTS.trailPageKeys, 20],
  trailGroupBytes: [DEFAULTS.trailGroupBytes, 2_000],
  headsSignMs: [10_000],
};

/**
 * Some limits are too high for a run of a few seconds. So each seed draws lower
 * ones, to include checkpoints, truncation and sweeps. The code reads LIMITS when it
 * uses them.
 */
export function drawLimits(
  random: Random,
  { rebalanceDelayMs, isolatedAfterMs, sweepEveryMs, reattachMs, limits: own = {} }: Profile,
): void {
  Object.assign(limits, DEFAULTS);
  limits.journalBytesMax = random.pick([64 * 1024 * 1024, 20_000, 5_000, 1_000]);
  limits.checkpointChunkBytes = random.pick([DEFAULTS.checkpointChunkBytes, 4_096]);
  limits.sweepEveryMs = random.pick([30_000, 4_000, 700]);
  if (sweepEveryMs !== undefined) limits.sweepEveryMs = sweepEveryMs;
  limits.recordPollMs = random.pick([10_000, 2_000]);
  // Small also because unused memory must be cleared.
  limits.entryBytesMax = random.pick([64 * 1024, 32 * 1024, 16 * 1024]);
  limits.batchSealBytes = random.pick([128 * 1024, 8_192, 4_096, 2_048]);
  limits.pageBytesMax = random.pick([1024 * 1024, 3_000]);
  limits.compactEveryMs = random.pick([1_500, 300]);
  limits.rebalanceDelayMs = random.pick([3_000, 1_000, 300]);
  if (rebalanceDelayMs !== undefined) limits.rebalanceDelayMs = rebalanceDelayMs;
  limits.returnHomeMs = random.fork('homecoming').pick([1_000, 3_000]);
  limits.followMs = random.fork('follow').pick([2_000, 500]);
  limits.handoversOpenMax = random.pick([32, 2]);
  limits.peerSilenceMs = random.pick([2_000, 700]);
  limits.gatewayPingMs = limits.peerSilenceMs / 2;
  limits.isolatedAfterMs = isolatedAfterMs ?? DEFAULTS.isolatedAfterMs;
  limits.notOwnerRetryMs = random.pick([20, 5, 200]);
  limits.peerRequestsMax = random.pick([131_072, 131_072, 6]);
  limits.peerBacklogBytesMax = random.pick([16 * 1024 * 1024, 2_000]);
  limits.reattachMs = random.pick([5_000, 1_500, 10_000]);
  if (reattachMs !== undefined) limits.reattachMs = reattachMs;
  limits.waitingBatchBytesMin = random.fork('parked').pick([limits.batchSealBytes / 8, 1]);
  limits.movesAtOnceMax = random.fork('homes').pick([8, 1]);
  // With so few slots, one publisher would otherwise get all of them.
  limits.publisherSlotsPerKey = 2;
  // Some clients have longer TTLs, and lock delays of up to 1 s.
  limits.ttlUnrecordedMs = random.fork('ttls').pick([PIPED_TTL_MS_MAX / 2, PIPED_TTL_MS_MAX / 16]);
  limits.lockDelayMsMax = 1_000;
  // With the short step, commits to nearby stores are pipelined too, and many overtake each other.
  limits.pipelineStepMs = random.fork('pipeline').pick([5, 0.1]);
  for (const [name, values] of Object.entries({ ...CHOICES, ...own }))
    limits[name as keyof typeof LIMITS] = random.fork(name).pick(values);
  validateLimits(limits);
}

/** Gives each place `slots` slots, with unused numbers between the places as in a real cluster. */
export function setPlaceLimits(slots: number): void {
  limits.slotsOverRegions = slots;
  limits.slots = 2 * slots;
  validateLimits(limits);
}

/** Makes a few ops an overload. overload/ tests the rules with the real limits. */
export function setOverloadLimits(random: Random): void {
  limits.backlogOpsMax = limits.turnOpsMax = random.pick([1, 3]);
  limits.unreadForwardsMin = limits.unreadForwardsMax = 4;
  limits.forwardsPerMs = 0;
  limits.lightOpsMax = random.pick([0, 2]);
  limits.queuedOpsMax = random.pick([8, 100]);
  validateLimits(limits);
}

export function setWideSessionLimits(random: Random): void {
  limits.narrowSessionSlotsMax = random.pick([0, 1]);
}

export function restoreLimits(): void {
  Object.assign(limits, DEFAULTS);
}

export function setEvictionLimits(evictions: Evictions): void {
  limits.evictionMsMax = evictions === 'none' ? 0 : evictionMsMax;
  // Versions that don't evict also ping less often.
  limits.peerPingMs = evictions === 'none' ? 500 : peerPingMs;
  limits.goneGraceMs = evictions === 'hasty' ? 0 : goneGraceMs;
  limits.silentGraceMs = evictions === 'hasty' ? 0 : silentGraceMs;
  // A probation must end within SETTLE_MS.
  limits.probationMsMin = 300;
  limits.probationMsMax = 600;
  validateLimits(limits);
}

/**
 * Raises the limits at which requests are rejected, because no request may be rejected when there are no
 * faults.
 */
export function widenLimits(): void {
  limits.peerRequestsMax = 131_072;
  limits.waitingOpsMax = DEFAULTS.waitingOpsMax;
  const { backlogOpsMax, turnOpsMax, unreadForwardsMin, unreadForwardsMax, queuedOpsMax } = DEFAULTS;
  Object.assign(limits, { backlogOpsMax, turnOpsMax, unreadForwardsMin, unreadForwardsMax, queuedOpsMax });
  limits.waitersMax = DEFAULTS.waitersMax;
  limits.slotBytesMax = DEFAULTS.slotBytesMax;
  limits.peerBacklogBytesMax = 16 * 1024 * 1024;
}
