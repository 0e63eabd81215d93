/** What precedes the load on a cluster that may be in use. */
import { quoted } from '../../src/cli/client/text.ts';
import { keyHintOf } from '../../src/client/environment.ts';
import { CommandError, Exit } from '../../src/cli/exit.ts';
import type { Drive } from '../drive.ts';
import { poolsOf, sizeOfPools } from '../pools.ts';
import { say } from '../report/terminal.ts';
import { whole } from '../report/text.ts';
import type { SharedFlags } from '../shared-flags.ts';
import { addressesText, fieldsOf, query, rejectionText, type Server } from '../transport/target.ts';
import { setupSecondsOf } from '../settings.ts';
import { leavesLocks } from '../steps.ts';

interface Caller {
  readonly prefixes: readonly string[];
  readonly requestsPerSecond: number;
}

export function withAddress<Flags extends SharedFlags>(flags: Flags): Flags & { url: string } {
  const url = flags.url ?? process.env['HOLDFAST_URL'];
  if (url) return { ...flags, url };
  throw new CommandError(
    Exit.usage,
    'this command sends heavy load, so it has no default address; pass --url or set HOLDFAST_URL',
  );
}

/**
 * Checks that every address accepts the API key. Returns the prefix, which the key must allow.
 *
 * @param names those of a file, which need no prefix if they already have one of the key's
 */
export async function checkAccess(
  servers: readonly Server[],
  prefix: string | undefined,
  names: readonly string[] = [''],
): Promise<string | undefined> {
  const [{ prefixes = [], requestsPerSecond }] = await Promise.all(servers.map(callerAt));
  if (requestsPerSecond) say(`This caller may send each process ${whole(requestsPerSecond)} requests/s.`);
  const isAllowed = (name: string): boolean => prefixes.some((allowed) => name.startsWith(allowed));
  if (prefixes.length === 0 || names.every((name) => isAllowed((prefix ?? '') + name))) return prefix;
  if (prefix === undefined) return prefixes[0];
  const allowed = prefixes.map((one) => quoted(one)).join(' or ');
  throw new CommandError(
    Exit.forbidden,
    `--prefix ${quoted(prefix)} is forbidden for this API key; it must begin with ${allowed}`,
  );
}

async function callerAt(server: Server): Promise<Partial<Caller>> {
  const { status, text } = await query(server, '/v1/caller').catch((error: Error) => {
    throw new CommandError(Exit.unavailable, error.message);
  });
  // A rate limit or overload is for the run to report.
  if (status === 200 || status === 429 || status === 503) return fieldsOf<Caller>(text);
  const exitCode = status === 401 || status === 403 ? Exit.forbidden : Exit.unavailable;
  const hint = status === 401 ? ` ${keyHintOf('HOLDFAST_API_KEY or --api-key', server.apiKey)}` : '';
  throw new CommandError(
    exitCode,
    `${server.url}/v1/caller responded with ${rejectionText(status, text)}${hint}`,
  );
}

/** Says what a run will send. */
export function announcement({ settings, startAt }: Drive): string {
  const { stretches, inFlight, workload, servers, prefix = '', run, namesFile } = settings;
  const rates = stretches.flatMap(({ from, to }) => [from, to]);
  const range = [...new Set([Math.min(...rates), Math.max(...rates)])].map(whole).join(' to ');
  const amount = inFlight === undefined ? `${range} ops/s` : `${whole(inFlight)} ops at a time`;
  const names =
    namesFile === undefined
      ? `with the prefix ${quoted(`${prefix}${run}-`)}`
      : `from ${namesFile}${prefix && `, with the prefix ${quoted(prefix)}`}`;
  return [
    `Sending ${amount} of ${workload.name} to ${addressesText(servers)}`,
    `for ${Number(settings.seconds.toFixed(3))} s after a warm-up of ${settings.warmupSeconds} s,`,
    `over ${whole(settings.sockets)} sockets, on up to ${whole(sizeOfPools(poolsOf(settings)))} locks ${names}.`,
    ...(setupSecondsOf(settings) >= 1 ? [`The setup takes ${whole(setupSecondsOf(settings))} s.`] : []),
    ...(leavesLocks(workload) ? ['This workload leaves its locks held until they expire.'] : []),
    ...(startAt === undefined ? [] : [`It starts at ${new Date(startAt).toISOString()}.`]),
  ].join(' ');
}
