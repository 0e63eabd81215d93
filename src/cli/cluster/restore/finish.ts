/**
 * `holdfast cluster restore finish`, which the unit holdfast-restore runs after `load`, and after a reboot. It waits
 * for the other members, accepts the restore unless another machine does, and then starts Holdfast.
 */
import { rmSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { recordCluster } from '../../../storage/expected-cluster.ts';
import { mustRun } from '../system.ts';
import { UNITS } from '../units.ts';
import { readStanding, writeAcceptance } from './acceptance.ts';
import { BAR, type Progress, readProgress, RESTORE_UNIT } from './progress.ts';
import { openSite, type Site } from './site.ts';

const POLL_MS = 500;
/** Each try reads the whole backup. */
const RETRY_MS = 5_000;
/** A machine that has no evidence of the replaced data leaves this much time to one that has. */
export const HEAD_START_MS = 10_000;

const log = (line: string): void => void process.stdout.write(`${line}\n`);

/** @throws CommandError, ConfigError */
export async function finish(): Promise<void> {
  const site = await openSite();
  // Only `prepare` changes a loaded restore, and it stops the unit first.
  const progress = readProgress();
  if (progress !== undefined) {
    if (progress.phase !== 'loaded') return log('This machine waits for holdfast cluster restore load.');
    await untilAccepted(site, progress);
    const { shards, data } = site.targets;
    await recordCluster(progress.cluster, shards, data);
    // Otherwise the next restore would take this one's evidence for a reading of its own.
    const { Evidence } = await import('../../maintenance/admin.ts');
    await new Evidence(data, progress.cluster, log).recordAcceptance();
    rmSync(BAR);
  }
  log('Starting Holdfast.');
  mustRun('systemctl', ['start', '--no-block', UNITS.holdfast]);
  mustRun('systemctl', ['disable', RESTORE_UNIT]);
}

async function untilAccepted(site: Site, progress: Progress): Promise<void> {
  const { token, evidence } = progress;
  const claimAfterMs = { recorded: 0, none: HEAD_START_MS, pending: Infinity }[
    site.isMember ? evidence : 'pending'
  ];
  let unclaimedSince: number | undefined;
  let logged = '';
  const report = (line: string): void => {
    if (line !== logged) log((logged = line));
  };
  for (; ; await pause(POLL_MS)) {
    try {
      const standing = await readStanding(site, token);
      if (standing.state === 'loading') {
        unclaimedSince = undefined;
        report(`${standing.reason}.`);
      } else if (standing.state === 'unclaimed') {
        unclaimedSince ??= performance.now();
        if (performance.now() - unclaimedSince >= claimAfterMs)
          await accept(site, progress, standing.modRevision);
        else report('No machine has begun to accept the restore.');
      } else {
        const { machine, outcome } = standing.acceptance;
        if (outcome !== undefined) return;
        if (machine === site.name) await accept(site, progress, standing.modRevision);
        else report(`${machine} is accepting the restore.`);
      }
    } catch (error) {
      log(`Trying again after an error: ${(error as Error).message}`);
      await pause(RETRY_MS);
    }
  }
}

/** Does nothing if another machine was first. */
async function accept(
  site: Site,
  { token, backup, waiting, replacesCluster }: Progress,
  modRevision: number,
): Promise<void> {
  const claim = { token, machine: site.name };
  const claimedAt = await writeAcceptance(site, modRevision, claim);
  if (claimedAt === undefined) return;
  log('Accepting the restore.');
  const { acceptRestore } = await import('../../maintenance/admin.ts');
  const { waitMs, tokenFloor, warnings } = await acceptRestore(backup, site.targets, waiting).catch(
    async (error: Error) => {
      await writeAcceptance(site, claimedAt, { ...claim, problem: error.message });
      throw error;
    },
  );
  for (const warning of warnings) log(`warning: ${warning}`);
  await writeAcceptance(site, claimedAt, {
    ...claim,
    outcome: { waitMs, tokenFloor, replacesCluster, warnings: [...warnings] },
  });
}
