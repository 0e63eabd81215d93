/**
 * Checks the claims that clients of real servers saw: one holder at a time, and
 * rising fencing tokens. The rules are simple, so they can check long histories.
 * All times are from one monotonic clock, in ms. It shares no code with the
 * server.
 */

/** A claim that was granted to a client. */
export interface Held {
  readonly name: string;
  readonly client: string;
  readonly fencingToken: number;
  /** The permits of a semaphore. */
  readonly limit?: number;
  /** When the client sent the first request with this lock token. */
  readonly askedAt: number;
  /** When the client learned of the grant. */
  readonly grantedAt: number;
  /**
   * Until when the client may have believed that it holds the claim: its
   * deadline, or when it sent the release.
   */
  readonly believedUntil: number;
}

export function checkClaims(claims: readonly Held[]): string[] {
  const wrong: string[] = [];
  const byName = new Map<string, Held[]>();
  for (const claim of claims) {
    const ofName = byName.get(claim.name);
    if (ofName === undefined) byName.set(claim.name, [claim]);
    else ofName.push(claim);
  }
  for (const ofName of byName.values()) {
    checkExclusion(ofName, wrong);
    checkFencing(ofName, wrong);
  }
  return wrong;
}

/** Checks that no more clients believe at the same time that they hold a lock than it allows. */
function checkExclusion(claims: readonly Held[], wrong: string[]): void {
  let holders: Held[] = [];
  for (const claim of claims.toSorted((a, b) => a.grantedAt - b.grantedAt)) {
    if (claim.believedUntil <= claim.grantedAt) continue;
    holders = [...holders.filter(({ believedUntil }) => claim.grantedAt < believedUntil), claim];
    if (holders.length <= (claim.limit ?? 1)) continue;
    wrong.push(
      `${holders.length === 2 ? 'two' : holders.length} holders: ${holders.map(shown).join(' and ')}`,
    );
  }
}

/**
 * Checks that each grant has its own fencing token, higher than all tokens known
 * before its request was sent.
 */
function checkFencing(claims: readonly Held[], wrong: string[]): void {
  const byToken = new Map<number, Held>();
  for (const claim of claims) {
    const other = byToken.get(claim.fencingToken);
    if (other !== undefined) wrong.push(`one fencing token, two claims: ${shown(other)} and ${shown(claim)}`);
    byToken.set(claim.fencingToken, claim);
  }
  const known = claims.toSorted((a, b) => a.grantedAt - b.grantedAt);
  let next = 0;
  let highest: Held | undefined;
  for (const claim of claims.toSorted((a, b) => a.askedAt - b.askedAt)) {
    for (; next < known.length && known[next].grantedAt < claim.askedAt; next++) {
      if (highest === undefined || known[next].fencingToken > highest.fencingToken) highest = known[next];
    }
    if (highest !== undefined && claim.fencingToken <= highest.fencingToken) {
      wrong.push(`a fencing token fell: ${shown(highest)}, then ${shown(claim)}`);
    }
  }
}

function shown(claim: Held): string {
  const { name, client, fencingToken, askedAt, grantedAt, believedUntil } = claim;
  const times = [askedAt, grantedAt, believedUntil].map((at) => at.toFixed(1));
  return `${client} held ${name} (${fencingToken}): requested ${times[0]}, granted ${times[1]}, believed until ${times[2]}`;
}
