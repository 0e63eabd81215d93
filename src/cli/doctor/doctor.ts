/**
 * `holdfast doctor` checks a setup before or while it runs, and changes nothing.
 *
 *   settings ─► files ─► this machine ─► shards and a dry run of the start, Redis, Kafka, PostgreSQL and S3
 *
 * The library of each system is loaded only if the settings name that system.
 */
import { redact } from '../../platform/config/redact.ts';
import type { Flags } from '../../platform/config/settings.ts';
import { Check, type Finding } from '../../platform/finding.ts';
import { COMMIT, VERSION } from '../../platform/version.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { findShortages } from '../../storage/process-limits.ts';
import { exitWith, writeJson } from '../client/output.ts';
import { printable } from '../client/text.ts';
import { checkDisks } from './disk.ts';
import { checkFiles } from './files.ts';
import { checkFront, checkResources, readResources } from './machine.ts';
import { checkRunning } from './running.ts';
import { checkService, serviceToCheck } from './service.ts';
import { readSetup, type Setup } from './setup.ts';
import { loadShardChecks } from './shards.ts';
import { checkSupervisor } from './supervisor.ts';

interface Switches {
  readonly offline: boolean | undefined;
  readonly strict: boolean | undefined;
  readonly json: boolean | undefined;
}

export type DoctorOptions = Switches & Readonly<Record<string, string | string[]>>;

const EXIT_PROBLEMS = 1;

/** Prints the findings and ends the process, even if a library still waits for a server. */
export async function runDoctor(flags: Flags, { offline, strict, json }: Switches): Promise<void> {
  const build = new Check('build').ok(`Holdfast ${VERSION}, commit ${COMMIT ?? 'unknown'}`);
  // JSON has fields for the build instead.
  const checks: Finding[] = json ? [] : [build];
  for await (const findings of examine(flags, offline === true)) checks.push(...findings.map(withoutSecrets));
  const count = (status: Finding['status']): number => checks.filter((one) => one.status === status).length;
  const [failures, warnings] = [count('fail'), count('warn')];
  const ok = failures === 0 && !(strict && warnings > 0);
  if (json) writeJson({ version: VERSION, commit: COMMIT, ok, failures, warnings, checks });
  else
    process.stdout.write(
      `${checks.map(lineOf).join('')}\n${count('ok')} ok, ${warnings} warn, ${failures} fail\n`,
    );
  await exitWith(ok ? 0 : EXIT_PROBLEMS);
}

async function* examine(flags: Flags, offline: boolean): AsyncGenerator<readonly Finding[]> {
  const unit = await serviceToCheck(flags);
  if (unit !== undefined) return yield checkService(unit, offline);
  const { setup, findings } = readSetup(flags);
  yield findings;
  if (setup === undefined) return;
  const files = await checkFiles(setup, Date.now());
  yield files.findings;
  if (setup.isServer) yield checkSupervisor(setup.settings, process.env);
  if (offline) return;
  const checks: (() => Promise<Finding[]>)[] = [];
  if (setup.isServer) {
    const { settings } = setup;
    const shortages = findShortages(settings, files.shards);
    yield shortages.map(({ message, fix }) => new Check('machine.limits').fail(message, fix));
    // The remaining checks could crash as the server would.
    if (shortages.length > 0) return;
    yield [
      checkFront(settings),
      ...checkResources(readResources(settings.memoryLimitBytes), settings.workers),
    ];
    const { findings: occupied, isFolderFree } = await checkRunning(
      settings,
      !files.shards.every(isSharedShard),
    );
    const disks = await checkDisks(settings, files.shards);
    yield [...occupied, ...disks];
    const mayOpenFolders = isFolderFree && !disks.some(({ status }) => status === 'fail');
    checks.push(await loadShardChecks(files, settings, mayOpenFolders));
  }
  checks.push(...(await loadChecks(setup)));
  for (const running of checks.map((check) => check())) yield running;
}

/** Loads all code first, because loading would distort the round trips of checks that have begun. */
async function loadChecks(setup: Setup): Promise<(() => Promise<Finding[]>)[]> {
  const { settings, postgres, s3 } = setup;
  const { redis, kafka } = settings;
  const checks: (() => Promise<Finding[]>)[] = [];
  if (redis !== undefined) checks.push((await import('./redis.ts')).checkRedis.bind(null, redis));
  if (kafka !== undefined && (settings.role === 'owner' || setup.isSink))
    checks.push((await import('./kafka.ts')).checkKafka.bind(null, kafka, setup));
  if (postgres !== undefined) checks.push((await import('./postgres.ts')).checkPostgres.bind(null, postgres));
  if (s3 !== undefined) checks.push((await import('./s3.ts')).checkS3.bind(null, s3));
  return checks;
}

function withoutSecrets(finding: Finding): Finding {
  const { subject, message, fix } = finding;
  return { ...finding, subject: redact(subject), message: redact(message), ...(fix && { fix: redact(fix) }) };
}

function lineOf({ status, check, subject, message, fix }: Finding): string {
  const name = subject === '' ? check : `${check} ${subject}`;
  return `${printable(`${status.padEnd(4)}  ${name}: ${message}${fix === undefined ? '' : `. Fix: ${fix}`}`)}\n`;
}
