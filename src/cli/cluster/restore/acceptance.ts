/**
 * The key in the restored etcd through which the machines agree on who accepts a restore, and learn the outcome.
 * A machine claims it once and for good, so no second one can halt the shard after processes have started.
 */
import * as z from 'zod';
import { openStore } from '../../../storage/open.ts';
import type { ShardStore } from '../../../storage/store.ts';
import { askMembers } from '../etcd-members.ts';
import type { Machine } from '../machines.ts';
import { namesOf, shardOn, type Site } from './site.ts';

const KEY = 'holdfast/restore-acceptance';

const acceptanceSchema = z.object({
  /** A backup has the key of the restore before it, with another token. */
  token: z.string(),
  machine: z.string(),
  /** Why the machine's latest try has failed. Never set together with `outcome`. */
  problem: z.string().optional(),
  outcome: z
    .object({
      waitMs: z.number(),
      tokenFloor: z.number(),
      replacesCluster: z.boolean(),
      warnings: z.array(z.string()),
    })
    .optional(),
});

export type Acceptance = z.infer<typeof acceptanceSchema>;

export type Standing =
  | { readonly state: 'loading'; readonly reason: string }
  | { readonly state: 'unclaimed'; readonly modRevision: number }
  | { readonly state: 'claimed'; readonly modRevision: number; readonly acceptance: Acceptance };

/**
 * Returns how far the cluster is, for a machine in the phase `loaded`. It is `loading` while any member responds
 * with the replaced data, because a process works only with the first etcd cluster that it reaches.
 *
 * @throws ShardError
 */
export async function readStanding(site: Site, token: string): Promise<Standing> {
  const views = await askMembers(site);
  // This machine's own member certainly has the new data.
  const reference = site.isMember ? views.find(({ name }) => name === site.name) : views[0];
  if (reference === undefined) return { state: 'loading', reason: 'The restored etcd has no quorum yet' };
  const others = views.filter(({ header }) => header.cluster_id !== reference.header.cluster_id);
  if (others.length > 0)
    return {
      state: 'loading',
      reason: `etcd on ${namesOf(others)} has other data than on ${reference.name}`,
    };
  return readClaim(
    site,
    site.members.filter(({ name }) => name === reference.name),
    token,
  );
}

/** Whether a member shows that the restore has gone on without this machine. */
export async function isClaimed(site: Site, token: string): Promise<boolean> {
  const standings = await Promise.allSettled(site.members.map((member) => readClaim(site, [member], token)));
  return standings.some((one) => one.status === 'fulfilled' && one.value.state === 'claimed');
}

async function readClaim(site: Site, members: readonly Machine[], token: string): Promise<Standing> {
  const entry = await withStore(site, members, (store) => store.get(KEY));
  if (entry === undefined) return { state: 'unclaimed', modRevision: 0 };
  const { value, modRevision } = entry;
  const acceptance = acceptanceSchema.parse(JSON.parse(Buffer.from(value).toString()));
  return acceptance.token === token
    ? { state: 'claimed', modRevision, acceptance }
    : { state: 'unclaimed', modRevision };
}

/**
 * Writes through this machine's own member.
 *
 * @returns the key's new revision, or undefined if it has changed since `modRevision`
 * @throws ShardError
 */
export async function writeAcceptance(
  site: Site,
  modRevision: number,
  acceptance: Acceptance,
): Promise<number | undefined> {
  const changes = [{ put: KEY, value: Buffer.from(JSON.stringify(acceptance)) }];
  const txn = { compares: [{ key: KEY, modRevision }], changes };
  const { succeeded, revision } = await withStore(site, [site], (store) => store.txn(txn));
  return succeeded ? revision : undefined;
}

function withStore<Result>(
  site: Site,
  members: readonly Machine[],
  use: (store: ShardStore) => Promise<Result>,
): Promise<Result> {
  const store = openStore(shardOn(site, members), site.targets.data);
  return use(store).finally(() => store.close());
}
