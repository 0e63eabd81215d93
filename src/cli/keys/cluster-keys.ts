/** `holdfast keys create|list|revoke --cluster` manages the API keys that a running cluster stores. */
import { HoldfastError, UnavailableError } from '../../client/index.ts';
import type { KeyChange, KeyList, KeyRevoked } from '../../protocol/responses.ts';
import { ClusterReader } from '../client/cluster-reader.ts';
import { withinRateLimit } from '../client/retries.ts';
import { type ServiceFlags, withCause } from '../client/service.ts';
import { printable } from '../client/text.ts';
import { CommandError, deliver, Exit } from '../exit.ts';
import { idIn, type KeyFlags, newKey, untilText } from './key-flags.ts';
import { type Output, writeKeys } from './key-table.ts';

/** The server waits for shards and processes that don't respond. */
const RESPONSE_MS_MAX = 45_000;
/** The change is made, but not everywhere yet. */
const INCOMPLETE = Exit.notAcquired;

/** Returns the exit code. @throws CommandError, ConfigError, HoldfastError */
export async function createKey(
  flags: KeyFlags & ServiceFlags,
  output: Output,
  now: number,
): Promise<number> {
  // The key never leaves this process, so it can be shown even if the response is lost.
  const { key, entry } = newKey(flags, now);
  const { id } = entry;
  const reader = await connect(flags);
  const change = await post<KeyChange>(reader, '/v1/keys', entry).catch((error: unknown) => {
    if (error instanceof UnavailableError || (error as HoldfastError).code?.startsWith('status_5'))
      return withCause(error as HoldfastError);
    throw error;
  });
  const isUnknown = typeof change === 'string';
  await deliver(flags.json ? JSON.stringify({ id, key, ...(isUnknown ? {} : change) }) : key, () =>
    post(reader, '/v1/keys/revoke', { id }).then(
      () => 'The key is revoked again.',
      () => `Revoke the key: holdfast keys revoke --cluster ${id}`,
    ),
  );
  if (isUnknown) {
    output.say(
      `key ${id} may not have been added: ${printable(change)}. Look for it in holdfast keys list --cluster`,
    );
    return INCOMPLETE;
  }
  output.say(
    `added key ${id} to the cluster${untilText(entry)}; only its hash is stored, so the key is not shown again`,
  );
  return reportMissing(
    change,
    'The key works there once they have caught up, which needs no command',
    output,
  );
}

/** @throws CommandError, ConfigError, HoldfastError */
export async function listKeys(flags: ServiceFlags, output: Output): Promise<void> {
  const reader = new ClusterReader(flags);
  const { keys } = await withinRateLimit(() => reader.read<KeyList>('/v1/keys')).catch(explainOldServer);
  if (flags.json) return output.write(JSON.stringify({ keys }));
  writeKeys(keys, output, {
    SOURCE: ({ source }) => source,
    CREATOR: ({ createdBy }) =>
      createdBy ? `${createdBy.principal} (${createdBy.key ?? 'access token'})` : '',
  });
}

/** Returns the exit code. @throws CommandError, ConfigError, HoldfastError */
export async function revokeKey(given: string, flags: ServiceFlags, output: Output): Promise<number> {
  const id = idIn(given);
  const done = await post<KeyRevoked>(await connect(flags), '/v1/keys/revoke', { id });
  const { known, inFiles, created, missingShards, missingProcesses } = done;
  if (!known && missingShards.length + missingProcesses.length === 0)
    throw new CommandError(
      Exit.usage,
      `neither the cluster nor the keys file of a running process has a key with the id ${id}: see holdfast keys list --cluster. ` +
        'The id is revoked all the same, in case the file of a stopped process has it',
    );
  if (flags.json) output.write(JSON.stringify({ ...done, revoked: true }));
  output.say(known ? `revoked key ${id} in the cluster` : `revoked the id ${id}, but found no key with it`);
  if (inFiles.length > 0)
    output.say(
      `its entry is still in the keys file of ${inFiles.join(', ')}: delete it there, with holdfast keys revoke ${id} --file FILE`,
    );
  if (created.length > 0) {
    const names = created.map((key) => `${key.id} (${key.principal})`).join(', ');
    output.say(printable(`it has created these keys, which stay valid: ${names}`));
  }
  return reportMissing(done, 'The key may still work: run this command again until it exits with 0', output);
}

function reportMissing(
  { missingShards, missingProcesses }: KeyChange,
  advice: string,
  output: Output,
): number {
  const missing = [
    ...missingShards.map(({ name, detail }) => `shard ${name} (${detail})`),
    ...missingProcesses.map(({ address, role }) => `${role === 'gateway' ? role : 'process'} ${address}`),
  ];
  if (missing.length === 0) return 0;
  output.say(printable(`not confirmed by ${missing.join(', ')}. ${advice}`));
  return INCOMPLETE;
}

/** Finds a process that responds, even while shards are down. */
async function connect(flags: ServiceFlags): Promise<ClusterReader> {
  const reader = new ClusterReader(flags, RESPONSE_MS_MAX);
  await withinRateLimit(() => reader.read('/v1/caller'));
  return reader;
}

async function post<Result>(reader: ClusterReader, path: string, body: object): Promise<Result> {
  return JSON.parse(await reader.post(path, body, 200).catch(explainOldServer)) as Result;
}

function explainOldServer(error: unknown): never {
  if (!(error instanceof HoldfastError && error.code === 'not_found')) throw error;
  throw new CommandError(Exit.unavailable, 'the server is too old to store API keys: upgrade it', {
    cause: error,
  });
}
