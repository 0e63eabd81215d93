/**
 * What an owner tells its peers about its health, as JSON on the links (cluster/peers/frame.ts). A report is
 * sent only when it changes, and lists only what is wrong, so a healthy cluster exchanges nothing but pings.
 */
import * as z from 'zod';

/** How a peer or a shard responds, from best to worst. meters.ts defines the grades. */
const GRADES = ['good', 'late', 'slow', 'down'] as const;
export type Grade = (typeof GRADES)[number];

export function isFailing(grade: Grade): boolean {
  return grade === 'slow' || grade === 'down';
}

export function worse(one: Grade, other: Grade): Grade {
  return GRADES.indexOf(one) > GRADES.indexOf(other) ? one : other;
}

export interface Report {
  /** Rises with each change. Reports travel on two links, so they can arrive out of order. */
  readonly seq: number;
  /** The longest recent stall of the sender's main thread. */
  readonly lagMs: number;
  /** The peers, by process id, and the shards, by name, that are not `good`. */
  readonly peers: ReadonlyMap<string, Grade>;
  readonly shards: ReadonlyMap<string, Grade>;
  /** The shards that have responded promptly to all recent probes. */
  readonly promptShards: readonly string[];
  /** Whether any gateway reaches the sender. */
  readonly hasGateways: boolean;
  /** If so, the peers that no gateway reaches. */
  readonly withoutGateways: readonly string[];
  /** Whether the sender knows the current owner of every slot. */
  readonly knowsOwners: boolean;
}

export const HEALTHY: Report = {
  seq: 0,
  lagMs: 0,
  peers: new Map(),
  shards: new Map(),
  promptShards: [],
  hasGateways: false,
  withoutGateways: [],
  knowsOwners: true,
};

const grades = z.array(z.tuple([z.string(), z.enum(GRADES)])).transform((pairs) => new Map(pairs));

/** Ignores other fields, so that later versions can add some. */
const schema = z.object({
  seq: z.int().nonnegative(),
  lagMs: z.number().nonnegative(),
  peers: grades,
  shards: grades,
  promptShards: z.array(z.string()),
  hasGateways: z.boolean(),
  withoutGateways: z.array(z.string()),
  knowsOwners: z.boolean(),
});

export function encodeReport(report: Report): string {
  return JSON.stringify({ ...report, peers: [...report.peers], shards: [...report.shards] });
}

/** Returns undefined if the report is malformed. */
export function decodeReport(json: string): Report | undefined {
  try {
    return schema.parse(JSON.parse(json));
  } catch {
    return undefined;
  }
}
