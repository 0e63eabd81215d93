/** Checks which claims were released early. No simulated TTL is too long for that. */
import type { History, Violation } from '../checks/history.ts';
import { JOBS } from './job-runner.ts';

export function checkEarlyReleases({ releasedEarly, claims, ops }: History): Violation[] {
  const delayed = ops.filter(({ op, target }) => op === 'acquire' && target.lockDelayMs > 0);
  const ofFirings = [...claims.values()].filter(({ name }) => JOBS.includes(name));
  return [...delayed, ...ofFirings]
    .filter(({ token }) => releasedEarly.has(token))
    .map(({ name, token }) => ({
      rule: 'early release',
      text: `${name}: ${token} was released early, but has a lock delay or a firing`,
    }));
}
