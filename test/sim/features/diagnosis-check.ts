/** After the faults, every process must report the findings of all others, and no problem that is over. */
import { FINDINGS_KEPT_MS, REPORT_EVERY_MS } from '../../../src/api/health/findings-exchange.ts';
import { keyOf } from '../../../src/api/health/problems.ts';
import type { Cluster } from '../cluster.ts';
import type { SimProcess } from '../process.ts';
import { CERTIFICATE } from './diagnosis-sources.ts';

/** The findings of a dead gateway outlast it, and a change needs one report to the collector and one from it. */
const AGREED_MS = FINDINGS_KEPT_MS + 2 * REPORT_EVERY_MS;
const STEP_MS = 500;

/** Ends the exchange of findings, so that no call is open afterwards. @param run lets virtual time pass */
export async function checkDiagnosis(cluster: Cluster, run: (ms: number) => Promise<void>): Promise<void> {
  const mistakes = (): string[] => {
    const expected = cluster.processes.flatMap(ownProblemsOf).sort().join();
    return cluster.processes.flatMap(({ id, front }) => {
      const reported = front.core.cluster.problems().map(keyOf).sort().join();
      return reported === expected ? [] : `${id} reports the problems [${reported}] instead of [${expected}]`;
    });
  };
  for (let ms = 0; ms < AGREED_MS && mistakes().length > 0; ms += STEP_MS) await run(STEP_MS);
  for (const mistake of mistakes()) cluster.violate('liveness', mistake);
  for (const { front } of cluster.processes) front.core.diagnosis!.close();
  await run(STEP_MS);
}

function ownProblemsOf({ front, keys }: SimProcess): string[] {
  const { address } = front.core.settings.identity;
  const revoked = keys?.revokedInFile().length ? [`revoked_key_in_file ${address}`] : [];
  return [`certificate_expiring ${address} ${CERTIFICATE}`, ...revoked];
}
