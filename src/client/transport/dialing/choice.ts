/** Chooses among the links that a search has opened. All lists are in the order of the client's URLs. */
import { AVOID_MS, NEAR_MS, VOTE_MS } from '../../limits.ts';
import type { Link } from '../link.ts';

export interface Candidate {
  readonly link: Link;
  readonly openedAt: number;
  /** When the client left this server because it could not serve; undefined unless that was recently. */
  readonly leftAt: number | undefined;
}

/**
 * Returns until when to wait for the servers that have not responded yet.
 * @param voters the number of URLs if the client does not know its cluster yet, otherwise 0
 */
export function choiceAt(candidates: readonly Candidate[], voters: number): number {
  const first = earliest(candidates);
  const nearAt = Math.min(earliest(candidates.filter(isWelcome)) + NEAR_MS, first + AVOID_MS);
  const isUndecided = 2 * votesFor(commonestCluster(candidates), candidates) <= voters;
  return voters > 0 && isUndecided ? Math.max(nearAt, first + VOTE_MS) : nearAt;
}

/** A tie goes to the earliest URL, so that clients with the same list agree. */
export function commonestCluster(candidates: readonly Candidate[]): string | undefined {
  const named = candidates.map(({ link }) => link.cluster);
  return named.sort((a, b) => votesFor(b, candidates) - votesFor(a, candidates))[0];
}

/** Prefers the server in use to equally near ones, and otherwise draws one, so that clients spread out. */
export function choose(candidates: readonly Candidate[], usedUrl: string, random: number): Link {
  const near = nearest(candidates);
  const chosen =
    near.find(({ link }) => link.url === usedUrl) ??
    near[Math.floor(random * near.length)] ??
    candidates.toSorted((a, b) => a.leftAt! - b.leftAt!)[0];
  return chosen.link;
}

/** Returns the least loaded of the near servers in the region of `from`, if its load is below the limit. */
export function lightest(candidates: readonly Candidate[], from: Link, below: number): Link | undefined {
  return nearest(candidates)
    .map(({ link }) => link)
    .filter(({ load = Infinity, region }) => load < below && region === from.region)
    .sort((a, b) => a.load! - b.load!)[0];
}

export function nearest(candidates: readonly Candidate[]): Candidate[] {
  const welcome = candidates.filter(isWelcome);
  return welcome.filter(({ openedAt }) => openedAt <= earliest(welcome) + NEAR_MS);
}

function isWelcome({ leftAt }: Candidate): boolean {
  return leftAt === undefined;
}

function earliest(candidates: readonly Candidate[]): number {
  return Math.min(...candidates.map(({ openedAt }) => openedAt));
}

function votesFor(cluster: string | undefined, candidates: readonly Candidate[]): number {
  return candidates.filter(({ link }) => link.cluster === cluster).length;
}
