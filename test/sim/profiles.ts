/** The possible faults, and the workload profiles, each of which is a mix of faults. */
import { EFFECT_BYTES_MAX } from '../../src/lock/journal/effects.ts';
import type { PlaceSettings } from '../../src/platform/config/places.ts';
import type { LIMITS } from '../../src/platform/limits.ts';
import { COPY_SHARE_MAX } from './actors/client.ts';
import { CALM_CLIENTS, type ClientNetwork } from './cluster.ts';
import { CALM, type NetworkFaults } from './world/model-connection.ts';
import { CALM_PEERS, type PeerFaults } from './world/peer-network.ts';

/** Weights: how often each fault is chosen. */
export interface Faults {
  readonly kill?: number;
  /** Sends SIGTERM, and starts a new process on the machine later. */
  readonly stop?: number;
  /** Starts a process on a machine that has none. */
  readonly join?: number;
  readonly pauseProcess?: number;
  readonly pauseWorker?: number;
  readonly pauseKeeper?: number;
  readonly pauseFront?: number;
  readonly endLease?: number;
  /** All leases of a store end within a moment, perhaps after an outage. */
  readonly endAllLeases?: number;
  readonly restartAll?: number;
  /** The term keys of a living process are deleted, but their leases stay. */
  readonly evict?: number;
  /** Some processes suspect a living one without any evidence. Often it suspects them too. */
  readonly frame?: number;
  /** A process is killed or frozen, and its terms must end long before their leases. */
  readonly failover?: number;
  readonly partition?: number;
  /** Replies of a store do not arrive. Often the lease ends meanwhile. */
  readonly deaf?: number;
  /**
   * Like `deaf`, starting at the next commit. The term's lease ends, so other terms take over its slots and
   * delete what it wrote before it learns the outcome of that commit.
   */
  readonly forget?: number;
  readonly outage?: number;
  readonly full?: number;
  /** More than half of a store's quota is in use, so every effect makes a checkpoint due. */
  readonly lowSpace?: number;
  /** A store accepts no commits of one term, or none above some size. */
  readonly rejectCommits?: number;
  readonly storm?: number;
  /** Writes to a store time out, but are committed. */
  readonly slowDisk?: number;
  /** Nothing passes between two processes, in one direction or both. */
  readonly cutPeers?: number;
  /**
   * Nothing passes between one region and all others. Its process reaches only the stores of that region's
   * own places.
   */
  readonly cutRegion?: number;
  /** Nothing passes between one process and all others, but every store can be reached. */
  readonly isolate?: number;
  /** One of the faults in partial-faults.ts: by direction, by port, with loss, or on one link. */
  readonly partial?: number;
  /** Breaks the open connections between two processes. */
  readonly breakPeers?: number;
  /** Frames between one process and all others are slow. */
  readonly slowPeers?: number;
  /** The weights of the stores change, so slots move between them. */
  readonly reweigh?: number;
  /** Kills the process that writes the next step of a move, before it gets the reply. */
  readonly killMover?: number;
  /** At most once per run: a store loses everything, and an operator declares it lost. */
  readonly lose?: number;
  /** At most once per run: a store is replaced by an older copy, and an operator accepts it. */
  readonly restore?: number;
  /** A process drops its quotas and gets them again, so its workers count anew. */
  readonly reloadQuotas?: number;
  readonly stopClock?: number;
  readonly jumpWall?: number;
  readonly jumpClock?: number;
}

/**
 * - none: only leases end the terms of dead processes
 * - hasty: suspects get no time for a rebuttal, so living processes are evicted too
 * - justified: evicting a process that is running is a violation
 */
export type Evictions = 'none' | 'normal' | 'hasty' | 'justified';

/** For each limit, the values from which a run draws one. */
export type LimitChoices = Partial<Record<keyof typeof LIMITS, readonly number[]>>;

export interface Profile {
  readonly faults: Faults;
  /** Mean time between two faults, in ms. */
  readonly everyMs: number;
  readonly store: NetworkFaults;
  readonly clients: ClientNetwork;
  readonly peers: PeerFaults;
  /** Responses must be on time despite this profile's faults. */
  readonly prompt?: boolean;
  /** Number of machines with a process from the start. */
  readonly machinesAtFirst?: number;
  /** The stores have no leases, and there is only one machine. */
  readonly embedded?: boolean;
  /** Number of stores, 2 if not set. */
  readonly stores?: number;
  /** The place of each store. Each machine is its own region: r0, r1, …. */
  readonly places?: Readonly<Record<string, PlaceSettings>>;
  /** Probability per message between two threads of a process that it is slow. */
  readonly slowHop?: number;
  /** How long the terms must stay the same before slots are handed over for balance, in ms. */
  readonly rebalanceDelayMs?: number;
  /** Share of claims that wait. If not set, it differs between runs. */
  readonly waits?: number;
  /** Number of clients that use sessions. */
  readonly sessions?: number;
  /** Replaces the default. */
  readonly requestTimeoutMs?: number;
  readonly reattachMs?: number;
  /** How long a wait may take to regain its queue position, in ms. */
  readonly resumedMs?: number;
  /** How often the remains of dead terms are deleted, in ms. */
  readonly sweepEveryMs?: number;
  /** Replaces the default, which is longer than any run. */
  readonly isolatedAfterMs?: number;
  /** If not set, processes evict in half of the runs, so that the other half depends on leases. */
  readonly evictions?: Evictions;
  readonly limits?: LimitChoices;
  /** Number of slots whose checkpoints have several chunks. */
  readonly largeSlots?: number;
  /** Faults also strike while slots are taken, at rewrites of a term key, and while a move is finished. */
  readonly provokesRaces?: boolean;
  /** One lock gets a very long queue. */
  readonly hasHerd?: boolean;
  /** An operator adds, empties and removes stores. The last store is not in the cluster at first. */
  readonly changesShards?: boolean;
  /** Adds atomic batches, watches, listings, cached reads, and clients that wrongly say "sent once". */
  readonly hasSideLoad?: boolean;
  /** Limits the side load, and counts the usage of all clients. */
  readonly hasQuotas?: boolean;
  /** The upgrade is not final, and this share of the first processes keeps it so until they stop. */
  readonly rollbackShare?: number;
}

const FLAKY_STORE: NetworkFaults = {
  delayMs: 1,
  reject: 0.005,
  loseRequest: 0.003,
  loseReply: 0.006,
  late: 0.01,
  lateMsMax: 4_000,
  stall: 0.004,
  duplicate: 0.01,
  resetWatch: 0.01,
};
/** For a while, nearly every call fails. */
export const STORM: NetworkFaults = {
  delayMs: 10,
  reject: 0.1,
  loseRequest: 0.05,
  loseReply: 0.15,
  late: 0.15,
  lateMsMax: 8_000,
  stall: 0.1,
  duplicate: 0.1,
  resetWatch: 0.2,
};
const FLAKY_CLIENTS: ClientNetwork = {
  delayMs: 0.5,
  loseRequest: 0.01,
  loseReply: 0.02,
  duplicate: 0.03,
  late: 0.02,
  lateShareMax: COPY_SHARE_MAX,
  astray: 0.1,
};
const FLAKY_PEERS: PeerFaults = {
  delayMs: 0.5,
  reject: 0.1,
  slowConnect: 0.1,
  slowConnectMsMax: 3_000,
  breakOff: 0.002,
  late: 0.004,
  lateMsMax: 3_000,
};

export const PROFILES = {
  calm: {
    faults: {},
    everyMs: 1_000,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    prompt: true,
  },
  /** No failures: processes start and stop, and slots move with them. */
  moves: {
    faults: { stop: 3, join: 2 },
    everyMs: 1_500,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    prompt: true,
    machinesAtFirst: 1,
    rebalanceDelayMs: 100,
  },
  kills: {
    faults: { kill: 3, stop: 1 },
    everyMs: 2_500,
    store: CALM,
    clients: FLAKY_CLIENTS,
    peers: CALM_PEERS,
  },
  store: {
    faults: { partition: 3, deaf: 2, outage: 2, full: 1, storm: 3 },
    everyMs: 2_500,
    store: FLAKY_STORE,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
  },
  peers: {
    faults: { cutPeers: 4, breakPeers: 4, slowPeers: 2, isolate: 2, pauseFront: 2, stop: 1, join: 2 },
    everyMs: 1_200,
    store: CALM,
    clients: FLAKY_CLIENTS,
    peers: FLAKY_PEERS,
  },
  /** Slots move all the time while links break. */
  storms: {
    faults: { breakPeers: 4, cutPeers: 2, pauseFront: 3, endLease: 3, stop: 2, join: 3, isolate: 2 },
    everyMs: 700,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: FLAKY_PEERS,
    slowHop: 0.03,
    rebalanceDelayMs: 50,
  },
  /** One process at a time that can reach the stores but not the other processes. */
  isolation: {
    faults: { isolate: 1 },
    everyMs: 8_000,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    isolatedAfterMs: 1_000,
  },
  pauses: {
    faults: { pauseProcess: 3, pauseWorker: 3, pauseKeeper: 1, pauseFront: 2 },
    everyMs: 2_500,
    store: FLAKY_STORE,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
  },
  leases: {
    faults: { endLease: 4, deaf: 3, forget: 10, pauseKeeper: 2, storm: 1 },
    everyMs: 1_000,
    store: FLAKY_STORE,
    clients: FLAKY_CLIENTS,
    peers: CALM_PEERS,
    machinesAtFirst: 2,
    requestTimeoutMs: 2_500,
    sweepEveryMs: 300,
  },
  clocks: {
    faults: { stopClock: 3, jumpWall: 1, endLease: 1 },
    everyMs: 2_000,
    store: CALM,
    clients: FLAKY_CLIENTS,
    peers: CALM_PEERS,
  },
  jumps: {
    faults: { jumpClock: 3, endLease: 1 },
    everyMs: 2_000,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
  },
  /** Only links between processes break, and waits have enough time to regain their positions. */
  links: {
    faults: { breakPeers: 1 },
    everyMs: 1_500,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    prompt: true,
    waits: 0.8,
    // A break is reported at once, or noticed because of the silence.
    resumedMs: 4_000,
    reattachMs: 10_000,
  },
  /** Queues whose owners change, and whose clients and links fail. */
  waits: {
    faults: { kill: 2, stop: 3, join: 4, endLease: 2, breakPeers: 3, cutPeers: 2 },
    everyMs: 1_000,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    waits: 0.8,
    sessions: 2,
    rebalanceDelayMs: 200,
  },
  /** No failures: slots move between stores while they are used. */
  homes: {
    faults: { reweigh: 1 },
    everyMs: 1_500,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    prompt: true,
    stores: 3,
    waits: 0.5,
    sessions: 1,
  },
  /** Like `homes`, but workers and stores fail. */
  lostHomes: {
    faults: {
      reweigh: 12,
      killMover: 4,
      kill: 2,
      stop: 1,
      endLease: 4,
      deaf: 3,
      forget: 4,
      pauseProcess: 2,
      pauseWorker: 1,
      outage: 1,
      full: 1,
      storm: 1,
      stopClock: 1,
    },
    everyMs: 600,
    store: FLAKY_STORE,
    clients: FLAKY_CLIENTS,
    peers: FLAKY_PEERS,
    stores: 3,
    sweepEveryMs: 300,
  },
  /** A place over all regions, and one in two of them. Regions are cut off, die and come back. */
  regions: {
    faults: { cutRegion: 6, kill: 2, stop: 1, cutPeers: 1, endLease: 1, deaf: 1 },
    everyMs: 2_500,
    store: CALM,
    clients: FLAKY_CLIENTS,
    peers: CALM_PEERS,
    places: {
      s0: { name: 'global', regions: ['r0', 'r1', 'r2'] },
      s1: { name: 'west', regions: ['r1', 'r0'] },
    },
  },
  /** Like `lostHomes`, and one store loses everything. */
  lostStore: {
    faults: {
      lose: 8,
      reweigh: 12,
      killMover: 4,
      kill: 2,
      stop: 1,
      endLease: 2,
      pauseProcess: 2,
      pauseWorker: 1,
      outage: 1,
      storm: 1,
    },
    everyMs: 600,
    store: FLAKY_STORE,
    clients: FLAKY_CLIENTS,
    peers: FLAKY_PEERS,
    stores: 3,
    sweepEveryMs: 300,
  },
  /** Terms end while their standbys lag, and journals are trimmed under them. */
  successors: {
    faults: { kill: 3, isolate: 4, cutPeers: 3, endLease: 4, pauseProcess: 2, partition: 1, join: 1 },
    everyMs: 900,
    store: FLAKY_STORE,
    clients: CALM_CLIENTS,
    peers: FLAKY_PEERS,
    limits: { journalBytesMax: [0, 500, 20_000], journalTrimBytes: [100] },
    evictions: 'none',
  },
  /** Living processes are evicted at any moment, also during handovers, moves and commits in doubt. */
  evictions: {
    faults: {
      evict: 4,
      frame: 6,
      kill: 2,
      stop: 1,
      pauseProcess: 2,
      isolate: 1,
      deaf: 2,
      reweigh: 2,
      storm: 1,
    },
    everyMs: 700,
    store: FLAKY_STORE,
    clients: FLAKY_CLIENTS,
    peers: FLAKY_PEERS,
    sweepEveryMs: 300,
    rebalanceDelayMs: 200,
    evictions: 'hasty',
  },
  /** Links and main threads fail, but all workers run. So every suspicion is wrong, and must be rebutted. */
  suspicions: {
    faults: { frame: 4, isolate: 3, cutPeers: 2, breakPeers: 2, slowPeers: 1, pauseFront: 2 },
    everyMs: 1_000,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: FLAKY_PEERS,
    evictions: 'justified',
  },
  /** One process at a time dies or freezes. */
  failover: {
    faults: { failover: 1 },
    everyMs: 2_000,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    evictions: 'justified',
  },
  /** Machines half fail and heal, often several at once. */
  partial: {
    faults: { partial: 8, kill: 1, stop: 1 },
    everyMs: 3_000,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    evictions: 'normal',
  },
  /** Writes to etcd time out, but are committed. */
  slowEtcd: {
    faults: { slowDisk: 6, kill: 1, stop: 1, endLease: 1, reweigh: 1 },
    everyMs: 2_000,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
  },
  /** Like `slowEtcd`, but on embedded shards, where no lease ends a term. */
  slowEmbedded: {
    faults: { slowDisk: 6, kill: 1, stop: 1, full: 1, pauseWorker: 1, reweigh: 1 },
    everyMs: 2_000,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    embedded: true,
  },
  /** The stores are 20 ms away, so commits are pipelined. Their delays vary, so they are reordered. */
  far: {
    faults: { endLease: 3, deaf: 2, forget: 3, storm: 2, slowDisk: 1, kill: 1, stop: 2, join: 2, reweigh: 2 },
    everyMs: 1_500,
    store: { ...FLAKY_STORE, delayMs: 10 },
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    machinesAtFirst: 2,
    sweepEveryMs: 300,
  },
  everything: {
    faults: {
      kill: 3,
      stop: 1,
      join: 1,
      pauseProcess: 3,
      pauseWorker: 2,
      pauseKeeper: 1,
      pauseFront: 1,
      endLease: 2,
      evict: 1,
      frame: 1,
      partition: 2,
      deaf: 2,
      outage: 1,
      full: 1,
      storm: 3,
      cutPeers: 2,
      isolate: 1,
      breakPeers: 2,
      slowPeers: 1,
      stopClock: 1,
      jumpWall: 1,
    },
    everyMs: 1_500,
    store: FLAKY_STORE,
    clients: FLAKY_CLIENTS,
    peers: FLAKY_PEERS,
  },
  /** Checkpoints span several commits, while their slots change owners and stores. */
  checkpoints: {
    faults: { stop: 4, join: 4, reweigh: 4, lowSpace: 2, killMover: 2, kill: 1, endLease: 2 },
    everyMs: 700,
    store: { ...CALM, delayMs: 5 },
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    rebalanceDelayMs: 100,
    sweepEveryMs: 300,
    largeSlots: 2,
    limits: {
      checkpointChunkBytes: [4_096],
      checkpointShareBytes: [2_500],
      commitBytesMax: [6_000, 100_000],
      journalBytesMax: [1_000],
      journalTrimBytes: [100],
      takeoverQuietMs: [500, 100],
      statusEveryMs: [300],
    },
  },
  /** Commits can never succeed, so their terms must end. */
  rejections: {
    faults: { rejectCommits: 6, stop: 1, deaf: 1 },
    everyMs: 1_500,
    store: FLAKY_STORE,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    largeSlots: 1,
    limits: { commitFailingMs: [500], commitFailuresMin: [2], commitPartBytesMin: [8_192] },
  },
  /** Rounds, queues and slots are full. */
  overload: {
    faults: { outage: 2, slowDisk: 2, pauseWorker: 2, stop: 2, join: 2, endLease: 2 },
    everyMs: 1_200,
    store: { ...CALM, delayMs: 3 },
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    stores: 1,
    waits: 0.5,
    limits: {
      roundResponsesMax: [2, 8],
      waitingOpsMax: [4, 30],
      waitingBatchBytesMin: [1],
      waitersMax: [1, 3],
      slotBytesMax: [2_000, 100_000],
    },
  },
  /** The side load while slots move without failures, so that claims must expire on time. */
  calmSide: {
    faults: { stop: 1, join: 1 },
    everyMs: 2_500,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    prompt: true,
    hasSideLoad: true,
    limits: { unconfirmedMs: [1_000] },
  },
  side: {
    faults: {
      kill: 2,
      stop: 1,
      endLease: 3,
      deaf: 2,
      partition: 2,
      pauseWorker: 2,
      breakPeers: 2,
      reweigh: 1,
    },
    everyMs: 1_200,
    store: FLAKY_STORE,
    clients: FLAKY_CLIENTS,
    peers: FLAKY_PEERS,
    hasSideLoad: true,
    limits: { unconfirmedMs: [1_000] },
  },
  /** Slots take their usage from worker to worker. */
  quotas: {
    faults: { kill: 1, stop: 2, join: 2, endLease: 3, outage: 1, deaf: 1, reweigh: 2, reloadQuotas: 1 },
    everyMs: 1_000,
    store: FLAKY_STORE,
    clients: FLAKY_CLIENTS,
    peers: CALM_PEERS,
    sessions: 1,
    hasSideLoad: true,
    hasQuotas: true,
    limits: { unconfirmedMs: [1_000] },
  },
  /** A store goes back in time, while slots change their owners and stores. */
  restores: {
    faults: { restore: 6, reweigh: 4, killMover: 1, kill: 1, stop: 1, endLease: 2, pauseWorker: 1 },
    everyMs: 700,
    store: FLAKY_STORE,
    clients: FLAKY_CLIENTS,
    peers: CALM_PEERS,
  },
  /** The upgrade becomes final while processes come and go. */
  upgrades: {
    faults: { stop: 3, join: 3, kill: 1, endLease: 1, reweigh: 3 },
    everyMs: 1_000,
    store: CALM,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    waits: 0.3,
    rollbackShare: 0.3,
  },
  /** Grants and expiries don't fit into their entries, while the slots change owners. */
  herd: {
    faults: { stop: 1, join: 1 },
    everyMs: 2_000,
    store: { ...CALM, delayMs: 3 },
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    prompt: true,
    hasHerd: true,
    limits: {
      entryBytesMax: [EFFECT_BYTES_MAX + 300],
      waitersMax: [2_000],
      // Expiries beyond this bound may be late, and the herd has about a thousand.
      postponedExpiriesMax: [4_096],
      peerRequestsMax: [131_072],
      peerBacklogBytesMax: [16 * 1024 * 1024],
    },
  },
  shards: {
    faults: { kill: 1, stop: 2, killMover: 2, endLease: 2, pauseProcess: 1, pauseFront: 1, partition: 2 },
    everyMs: 1_500,
    store: FLAKY_STORE,
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    stores: 3,
    changesShards: true,
  },
  /** Calls to the stores are slow and often arrive twice, so that takeovers, moves and handovers overlap. */
  races: {
    faults: { reweigh: 4, killMover: 3, rejectCommits: 2, storm: 1, stop: 2, join: 3 },
    everyMs: 500,
    store: { ...FLAKY_STORE, delayMs: 15, late: 0.05, lateMsMax: 600, duplicate: 0.2 },
    clients: CALM_CLIENTS,
    peers: CALM_PEERS,
    provokesRaces: true,
    evictions: 'normal',
    sessions: 2,
    rebalanceDelayMs: 50,
    limits: {
      takeoverStepBytes: [1],
      backgroundEntryBytes: [30],
      commitFailingMs: [500],
      commitFailuresMin: [2],
    },
  },
  /** All terms end together, so workers retake the slots that they have kept, or share a full load. */
  outages: {
    faults: { endAllLeases: 10, deaf: 3, restartAll: 1, kill: 2, reweigh: 1 },
    everyMs: 900,
    store: FLAKY_STORE,
    clients: CALM_CLIENTS,
    peers: FLAKY_PEERS,
    limits: {
      journalBytesMax: [0, 500, 20_000],
      journalTrimBytes: [100],
      outageMsMin: [300, 2_500],
      retakeMs: [300],
    },
  },
} as const satisfies Record<string, Profile>;

export type ProfileName = keyof typeof PROFILES;
