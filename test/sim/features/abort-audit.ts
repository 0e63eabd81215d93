/** Checks by the journals that no claim is left without a holder who knows of it. */
import { tokenHex } from '../actors/request.ts';
import type { History, Violation } from '../checks/history.ts';
import type { Grant } from '../checks/journal-state.ts';

/** Once the release of an aborted acquire has its response, the token holds nothing, and never will. */
export function checkAborts(grants: readonly Grant[], { abortedAt }: History): Violation[] {
  const byToken = new Map([...abortedAt].map(([token, at]) => [tokenHex(token), at]));
  return grants.flatMap(({ name, token, fencingToken, grantedAt, endedAt }): Violation[] => {
    const at = byToken.get(token) ?? Infinity;
    if (endedAt <= at) return [];
    const text =
      `${name}: claim ${fencingToken} lasted from ${grantedAt.toFixed(1)} to ${endedAt.toFixed(1)}, ` +
      `but the release of its token ${token} was confirmed at ${at.toFixed(1)}`;
    return [{ rule: 'orphan', text }];
  });
}
