/** Checks by what the clients saw that no session ends before its time. */
import type { History, Violation } from '../checks/history.ts';

/** A keep-alive finds its session as long as that was promised, unless its client has ended it. */
export function checkSessions({ sessionOps }: History): Violation[] {
  const violations: Violation[] = [];
  for (const { op, status, session, client, sentAt, endedAt } of sessionOps) {
    if (op !== 'keepalive' || status !== 410) continue;
    const own = sessionOps.filter((other) => other.session === session);
    if (own.some((other) => other.op === 'end' && other.sentAt <= endedAt)) continue;
    const promise = own.find((other) => other.endedAt <= sentAt && other.promisedUntil > endedAt);
    if (promise === undefined) continue;
    const text =
      `session ${session} of ${client} had ended at ${endedAt.toFixed(1)}, ` +
      `promised until ${promise.promisedUntil.toFixed(1)}`;
    violations.push({ rule: 'session', text });
  }
  return violations;
}
