/** `holdfast cluster restore load`: starts this machine's etcd member on the snapshot, and reports the outcome. */
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { flush, replaceFile } from '../../../storage/owned-files.ts';
import { showDuration } from '../../client/text.ts';
import { CommandError, Exit } from '../../exit.ts';
import { type Manifest, readVerified } from '../../maintenance/manifest.ts';
import { membersText, urlOf } from '../machines.ts';
import { mustRun, unavailable, USER } from '../system.ts';
import { DATA_FOLDERS, JOINED, unitPath, UNITS } from '../units.ts';
import { type Acceptance, isClaimed, readStanding, type Standing } from './acceptance.ts';
import { HEAD_START_MS } from './finish.ts';
import {
  addToHistory,
  BAR,
  isOf,
  lastAttemptOf,
  type Progress,
  readProgress,
  RESTORE_UNIT,
  tokenOf,
  writeProgress,
} from './progress.ts';
import { findRunning, readReplaced } from './replaced-data.ts';
import { openSite, type Site } from './site.ts';

/** Both are in etcd's folder, which may be a disk of its own, so that a rename puts one in place of the other. */
const MEMBER = join(DATA_FOLDERS.etcd, 'member');
const STAGING = join(DATA_FOLDERS.etcd, 'restore.tmp');

const POLL_MS = 500;
/** How long the command watches the restore, by its state. The restore goes on without the command. */
const WATCH_MS = { loading: 10_000, unclaimed: HEAD_START_MS + 10_000, claimed: 600_000 } as const;

/** Returns what it has done. @throws CommandError, ConfigError */
export async function load(dir: string): Promise<string> {
  const backup = resolve(dir);
  const site = await openSite();
  const manifest = await readVerified(backup);
  let progress = readProgress();
  if (progress === undefined && lastAttemptOf(manifest) > 0) return describeFinished(site, manifest);
  if (progress === undefined || !isOf(manifest, progress.token))
    throw new CommandError(
      Exit.usage,
      'this machine is not prepared for this backup. Run holdfast cluster restore prepare on every machine first',
    );
  if (progress.phase === 'prepared') {
    // `prepare` may have been interrupted before it had stopped Holdfast.
    mustRun('systemctl', ['stop', UNITS.holdfast]);
    progress = await writeProgress({ ...progress, backup });
    progress = await writeProgress({ ...progress, evidence: await checkReplaced(site, progress) });
    if (site.isMember) stage(site, join(backup, manifest.shards[0].file), progress.token);
    progress = await writeProgress({ ...progress, phase: 'staged' });
  }
  const lines: string[] = [];
  if (progress.phase === 'staged') {
    await addToHistory(progress.token);
    if (site.isMember) lines.push(...(await putInPlace()));
    progress = await writeProgress({ ...progress, phase: 'loaded' });
  }
  if (site.isMember) mustRun('systemctl', ['start', UNITS.etcd]);
  mustRun('systemctl', ['enable', '--now', unitPath(RESTORE_UNIT)]);
  return [...lines, await watch(site, progress)].join('\n');
}

/** The first member that loads the snapshot is the last that is sure to find the replaced data with a quorum. */
async function checkReplaced(site: Site, progress: Progress): Promise<Progress['evidence']> {
  const stillRunning = (running: string): Error =>
    unavailable(`${running}. Run holdfast cluster restore prepare on every machine first`);
  const running = await findRunning(site);
  if (running !== undefined) {
    if (await isClaimed(site, progress.token)) return progress.evidence;
    throw stillRunning(running);
  }
  if (!site.isMember || progress.evidence === 'recorded') return progress.evidence;
  const reading = await readReplaced(site, progress, [site]);
  if (reading.evidence === 'pending') throw stillRunning(reading.running);
  // Without a quorum here, a machine that has loaded the snapshot earlier may have the evidence.
  return reading.evidence === 'recorded' ? 'recorded' : progress.evidence;
}

function stage(site: Site, snapshot: string, token: string): void {
  rmSync(STAGING, { recursive: true, force: true });
  mkdirSync(DATA_FOLDERS.etcd, { recursive: true, mode: 0o700 });
  mustRun('etcdutl', [
    'snapshot',
    'restore',
    snapshot,
    `--data-dir=${STAGING}`,
    `--name=${site.name}`,
    `--initial-cluster=${membersText(site.members)}`,
    `--initial-cluster-token=${token}`,
    `--initial-advertise-peer-urls=${urlOf(site, 'etcdPeers')}`,
  ]);
  mustRun('chown', ['-R', `${USER}:`, DATA_FOLDERS.etcd]);
  mustRun('sync', ['--file-system', STAGING]);
}

/** Returns where the replaced data is kept. */
async function putInPlace(): Promise<string[]> {
  const lines: string[] = [];
  const staged = join(STAGING, 'member');
  if (existsSync(staged)) {
    // After a reboot between the two renames, etcd must not start empty.
    await replaceFile(JOINED, '');
    mustRun('systemctl', ['stop', UNITS.etcd]);
    if (existsSync(MEMBER)) {
      const replaced = join(
        DATA_FOLDERS.etcd,
        `replaced.${new Date().toISOString().replaceAll(/[-:]/g, '')}`,
      );
      renameSync(MEMBER, replaced);
      lines.push(`The replaced data is kept in ${replaced}.`);
    }
    renameSync(staged, MEMBER);
  }
  await flush(MEMBER);
  rmSync(STAGING, { recursive: true, force: true });
  return lines;
}

async function watch(site: Site, progress: Progress): Promise<string> {
  let standing: Standing = { state: 'loading', reason: '' };
  let since = performance.now();
  /** A problem that was recorded before this command may have been fixed since. */
  let firstRevision: number | undefined;
  for (; ; await pause(POLL_MS)) {
    const before: Standing = standing;
    standing = await readStanding(site, progress.token).catch((error: Error): Standing =>
      before.state === 'loading'
        ? { ...before, reason: `etcd can't be read yet (${error.message})` }
        : before,
    );
    if (standing.state !== before.state) since = performance.now();
    if (standing.state === 'claimed') {
      const { machine, problem, outcome } = standing.acceptance;
      firstRevision ??= standing.modRevision;
      if (outcome !== undefined && !existsSync(BAR))
        return describeOutcome(progress.cluster, machine, outcome);
      if (problem !== undefined && standing.modRevision > firstRevision)
        throw unavailable(
          `${machine} can't accept the restore: ${problem}. It keeps trying. For other flags, run prepare and load again on ${machine}`,
        );
    }
    if (performance.now() - since >= WATCH_MS[standing.state]) return describeWaiting(site, standing);
  }
}

/** @throws CommandError unless the restore only waits for the operator's next command */
function describeWaiting({ name, isMember }: Site, standing: Standing): string {
  const later =
    'Holdfast starts by itself once the restore is accepted. Repeat this command to see the progress.';
  if (standing.state === 'loading' || (standing.state === 'unclaimed' && !isMember)) {
    const reason = standing.state === 'loading' ? ` ${standing.reason}.` : '';
    return `${name} is ready.${reason} Run this command on the other machines.\n${later}`;
  }
  throw unavailable(
    standing.state === 'unclaimed'
      ? 'no machine accepts the restore, because none has finished prepare while all processes were stopped. Run prepare and load again here'
      : `the restore is not finished yet. journalctl -u ${RESTORE_UNIT} shows why, here and on ${standing.acceptance.machine}. If that machine is lost, begin anew with a higher --attempt`,
  );
}

async function describeFinished(site: Site, manifest: Manifest): Promise<string> {
  const finished = `${site.name} has already restored this backup. To restore it again, begin with holdfast cluster restore prepare.`;
  const standing = await readStanding(site, tokenOf(manifest, lastAttemptOf(manifest)));
  if (standing.state !== 'claimed') return finished;
  const { machine, outcome } = standing.acceptance;
  return outcome === undefined
    ? finished
    : `${describeOutcome(manifest.cluster, machine, outcome)}\n${finished}`;
}

function describeOutcome(
  cluster: string,
  machine: string,
  { waitMs, tokenFloor, replacesCluster, warnings }: NonNullable<Acceptance['outcome']>,
): string {
  for (const warning of warnings) process.stderr.write(`warning: ${warning}\n`);
  return [
    `${machine} has accepted the restore. Holdfast starts by itself, and serves ${showDuration(waitMs)} later, with fencing tokens above ${tokenFloor}.`,
    replacesCluster
      ? `The cluster's id is now ${cluster}. Clients must pin that id.`
      : `The cluster's id is ${cluster}.`,
  ].join('\n');
}
