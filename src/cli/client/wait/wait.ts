/** `holdfast wait`: returns when all slots are served, none moves, and the standby copies exist. */
import { setTimeout as pause } from 'node:timers/promises';
import { HoldfastError } from '../../../client/errors.ts';
import { readJson } from '../../../client/transport/reading.ts';
import { CommandError, Exit } from '../../exit.ts';
import { writeJson } from '../output.ts';
import { noticeLine, serversOf, type Service, type ServiceFlags, withCause } from '../service.ts';
import { printable, showDuration } from '../text.ts';
import { reasonsToWait, type Reports } from './reasons.ts';

export interface WaitFlags extends ServiceFlags {
  readonly timeout: number;
  readonly standby: boolean;
}

const POLL_MS = 500;
const RESPONSE_MS_MAX = 10_000;
const RESPONSE_MS_MIN = 3_000;
const NOTICE_MS = 2_000;
/** A standby notices new slots within a second, and its record may call it current until then. */
const CONFIRM_MS = 1_500;

interface Sample {
  readonly reasons: readonly string[];
  /** Undefined if no server has responded. */
  readonly cluster?: Reports['cluster'];
}

export async function wait(flags: WaitFlags): Promise<void> {
  const servers = serversOf(flags);
  const startedAt = performance.now();
  const deadline = startedAt + flags.timeout;
  let calm: { readonly shares: string; readonly since: number } | undefined;
  let noticed = { text: '', at: -Infinity };
  let hasResponded = false;
  for (; ; await pause(POLL_MS)) {
    const { reasons, cluster } = await sample(servers, deadline, flags.standby);
    const now = performance.now();
    hasResponded ||= cluster !== undefined;
    const shares = cluster === undefined || reasons.length > 0 ? undefined : sharesOf(cluster);
    if (shares !== undefined && shares === calm?.shares) {
      if (now - calm.since >= CONFIRM_MS) break;
      continue;
    }
    const text = printable(`waiting for ${reasons.join('; ') || 'the slots to stop moving'}`);
    // A cluster that has settled just in time may still confirm that.
    if (now >= deadline && (shares === undefined || calm !== undefined)) {
      const [exitCode, code] = hasResponded
        ? [Exit.notAcquired, 'not_settled']
        : [Exit.unavailable, 'unavailable'];
      throw new CommandError(exitCode, `timed out after ${showDuration(flags.timeout)}, ${text}`, {
        cause: { code },
      });
    }
    calm = shares === undefined ? undefined : { shares, since: now };
    if (calm !== undefined || text === noticed.text || now - noticed.at < NOTICE_MS) continue;
    noticed = { text, at: now };
    process.stderr.write(noticeLine(text, flags.json));
  }
  if (flags.json) writeJson({ settled: true, waitedMs: Math.round(performance.now() - startedAt) });
  else process.stdout.write('The cluster has settled.\n');
}

/** A server that is starting or stopping is only a reason to wait. @throws Error if a retry can't help */
async function sample(servers: readonly Service[], deadline: number, needsCopies: boolean): Promise<Sample> {
  const timeoutMs = Math.min(RESPONSE_MS_MAX, Math.max(RESPONSE_MS_MIN, deadline - performance.now()));
  try {
    const [cluster, activity, moves] = await Promise.all([
      readJson<Reports['cluster']>(servers, '/v1/cluster', timeoutMs),
      readJson<Reports['activity']>(servers, '/v1/activity?scope=cluster', timeoutMs),
      readJson<Reports['moves']>(servers, '/v1/shards?brief=true', timeoutMs),
    ]);
    return { cluster, reasons: reasonsToWait({ cluster, activity, moves }, needsCopies) };
  } catch (error) {
    if (!(error instanceof HoldfastError && error.retryable)) throw error;
    return { reasons: [`a response (${withCause(error)})`] };
  }
}

/** The same for each process that may respond, whatever the order of its shards. */
function sharesOf({ shards }: Reports['cluster']): string {
  return shards
    .flatMap(({ name, owners }) => owners.map(({ process, slots }) => `${name} ${process} ${slots}`))
    .sort()
    .join();
}
