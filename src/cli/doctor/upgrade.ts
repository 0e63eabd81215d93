/** Says whether the upgrade is final, and so whether a rollback is possible. */
import { checkReleases, obstacleAmong } from '../../cluster/admin/upgrade-survey.ts';
import { systemClock } from '../../platform/clock.ts';
import type { Settings } from '../../platform/config/settings.ts';
import { Check, type Finding } from '../../platform/finding.ts';
import { readAll } from '../../storage/slots/bootstrap.ts';
import { PREVIOUS_RELEASE } from '../../storage/slots/formats.ts';
import { mergeProcesses, readProcesses } from '../../storage/slots/processes/running.ts';
import { hasReached } from '../../storage/slots/upgrade.ts';
import type { ShardStore } from '../../storage/store.ts';

const NO_WAY_BACK = `${PREVIOUS_RELEASE} can no longer start`;

export async function checkUpgrade(stores: readonly ShardStore[], settings: Settings): Promise<Finding> {
  const { allowRollback } = settings;
  const check = new Check('cluster.upgrade');
  const { found } = await readAll(stores);
  const isClosed = found.some(({ record }) => record !== undefined && hasReached(record, 'closed'));
  let isFinal: boolean;
  try {
    isFinal = (await checkReleases(stores, systemClock)) === 'final';
  } catch (error) {
    return check.failed(error, 'see docs/operating/upgrading.md');
  }
  if (isClosed && allowRollback)
    return check.warn(`--allow-rollback has no effect, because ${NO_WAY_BACK}`, 'remove the setting');
  if (isFinal) return check.ok(`the upgrade is final: ${NO_WAY_BACK}`);
  const shared = found.filter(({ store }) => store.engine.isShared);
  const running = mergeProcesses(await Promise.all(shared.map(({ store }) => readProcesses(store))));
  const obstacle =
    obstacleAmong(running, isClosed) ?? (allowRollback ? '--allow-rollback is set' : undefined);
  if (obstacle === undefined)
    return check.ok(`the upgrade is not final yet, but will be once this version runs. Then ${NO_WAY_BACK}`);
  const rollback = isClosed ? NO_WAY_BACK : `a rollback to ${PREVIOUS_RELEASE} is possible`;
  return check.warn(
    `the upgrade is not final, and ${rollback}: ${obstacle}`,
    'to finish it, run this version everywhere, without --allow-rollback',
  );
}
