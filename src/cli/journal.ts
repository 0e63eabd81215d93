/**
 * `holdfast journal dump` prints the shards' journals and checkpoints, in the
 * terms of docs/internals/journal.md, for investigating what happened. It only reads.
 *
 * An embedded shard can only be read while no Holdfast uses its folder. etcd can
 * be read at any time, but a running cluster deletes old journal entries
 * meanwhile: an entry may then be missing whose effects are in a newer
 * checkpoint.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { readShardsFile, type ShardSettings } from '../platform/config/shards.ts';
import { JournalError } from '../lock/journal/codec.ts';
import {
  describeCheckpoint,
  describeEntry,
  describeGroup,
  type CheckpointDescription,
  type EffectDescription,
} from '../lock/journal/dump.ts';
import { defaultShardsIn } from '../storage/default-shards.ts';
import { FolderLockError, lockFolder } from '../storage/embedded/folder-lock.ts';
import { isSharedShard } from '../storage/engines.ts';
import { openStore } from '../storage/open.ts';
import { pagerOf, prefixEnd, ShardError, type KeyValue, type ShardStore } from '../storage/store.ts';
import {
  CHECKPOINT_PREFIX,
  checkpointsOfSlot,
  GROUP_CHECKPOINT_PREFIX,
  JOURNAL_PREFIX,
  seqOfJournalKey,
} from '../storage/slots/records.ts';
import { CommandError, Exit } from './exit.ts';

export interface DumpOptions {
  /** The path of a shards file. Without it, the embedded shards in `data` are read. */
  readonly shards?: string;
  readonly data: string;
  /** Print only this shard. */
  readonly shard?: string;
  /** Print only this slot. */
  readonly slot?: number;
  readonly json?: boolean;
}

const PAGE_KEYS = 256;

type Write = (line: string) => void;

interface Location {
  readonly shard: string;
  readonly key: string;
  readonly revision: number;
}

/**
 * Returns the exit code. 65 means that some data was not a valid journal; the
 * output names the affected keys.
 *
 * @throws CommandError, ConfigError
 */
export async function dumpJournal(options: DumpOptions, write: Write): Promise<number> {
  const shards = chosenShards(options);
  const lock = lockEmbedded(shards, options.data);
  let isValid = true;
  try {
    for (const shard of shards) {
      const store = openStore(shard, options.data);
      try {
        isValid = (await dumpStore(store, options, write)) && isValid;
      } catch (error) {
        if (!(error instanceof ShardError)) throw error;
        throw new CommandError(Exit.unavailable, `shard ${shard.name} does not respond: ${error.message}`, {
          cause: error,
        });
      } finally {
        await store.close();
      }
    }
  } finally {
    lock?.release();
  }
  return isValid ? 0 : Exit.dataError;
}

function chosenShards({ shards: file, data, shard: name }: DumpOptions): readonly ShardSettings[] {
  const { shards } = file === undefined ? defaultShardsIn(data) : readShardsFile(file);
  const chosen = name === undefined ? shards : shards.filter((shard) => shard.name === name);
  if (chosen.length === 0) {
    const names = shards.map((shard) => shard.name).join(', ');
    throw new CommandError(Exit.usage, `--shard is ${JSON.stringify(name)}; allowed: ${names}`);
  }
  for (const shard of chosen) {
    // Opening a missing shard would create it.
    if (!isSharedShard(shard) && !existsSync(join(data, shard.name))) {
      throw new CommandError(Exit.noInput, `${join(data, shard.name)}: shard ${shard.name} has no data`);
    }
  }
  return chosen;
}

function lockEmbedded(shards: readonly ShardSettings[], data: string): { release(): void } | undefined {
  if (shards.every(isSharedShard)) return undefined;
  try {
    return lockFolder(data);
  } catch (error) {
    if (!(error instanceof FolderLockError)) throw error;
    throw new CommandError(Exit.unavailable, `${error.message}; stop that process to read the journal`, {
      cause: error,
    });
  }
}

async function dumpStore(store: ShardStore, options: DumpOptions, write: Write): Promise<boolean> {
  let isValid = true;
  const show = (location: Location, describe: () => [string, object, readonly object[]]): void => {
    try {
      const [kind, where, items] = describe();
      if (items.length > 0)
        write(options.json ? jsonLine(location, kind, where, items) : textLines(location, items));
    } catch (error) {
      if (!(error instanceof JournalError)) throw error;
      isValid = false;
      const { shard, key } = location;
      write(
        options.json
          ? JSON.stringify({ ...location, error: error.message })
          : `${shard} ${key} UNREADABLE: ${error.message}`,
      );
    }
  };
  const prefix = options.slot === undefined ? CHECKPOINT_PREFIX : checkpointsOfSlot(options.slot);
  for await (const chunks of checkpointsOf(store, prefix)) {
    const [first] = chunks;
    const key = first.key.slice(0, first.key.lastIndexOf('/'));
    show({ shard: store.name, key, revision: first.modRevision }, () => {
      const records: CheckpointDescription[] = describeCheckpoint(chunks.map((chunk) => chunk.value));
      return ['checkpoint', { chunks: chunks.length }, records];
    });
  }
  for await (const { key, value, modRevision } of keysOf(store, JOURNAL_PREFIX)) {
    show({ shard: store.name, key, revision: modRevision }, () => {
      const effects: EffectDescription[] = describeEntry(value);
      const wanted = effects.filter((effect) => options.slot === undefined || effect.slot === options.slot);
      const term = key.slice(JOURNAL_PREFIX.length, key.lastIndexOf('/'));
      return ['entry', { term, seq: seqOfJournalKey(key) }, wanted];
    });
  }
  // Group checkpoints only repeat what the journal says, so they are shown only if they are damaged.
  for await (const { key, value, modRevision } of keysOf(store, GROUP_CHECKPOINT_PREFIX))
    show({ shard: store.name, key, revision: modRevision }, () => ['group', describeGroup(value), []]);
  return isValid;
}

async function* keysOf(store: ShardStore, prefix: string): AsyncGenerator<KeyValue> {
  const pager = pagerOf(store, prefix, prefixEnd(prefix));
  for (;;) {
    const { entries, more } = await pager.next(PAGE_KEYS);
    yield* entries;
    if (!more) return;
  }
}

/** Yields the chunks of one checkpoint at a time. Their keys differ only in the last part. */
async function* checkpointsOf(store: ShardStore, prefix: string): AsyncGenerator<KeyValue[]> {
  let chunks: KeyValue[] = [];
  const cutOf = (key: string): string => key.slice(0, key.lastIndexOf('/'));
  for await (const chunk of keysOf(store, prefix)) {
    if (chunks.length > 0 && cutOf(chunks[0].key) !== cutOf(chunk.key)) {
      yield chunks;
      chunks = [];
    }
    chunks.push(chunk);
  }
  if (chunks.length > 0) yield chunks;
}

function jsonLine(location: Location, kind: string, where: object, items: readonly object[]): string {
  const name = kind === 'entry' ? 'effects' : 'records';
  return JSON.stringify({ ...location, kind, ...where, [name]: items });
}

/** Formats a heading and one line for each item, with its fields in their order. */
function textLines({ shard, key, revision }: Location, items: readonly object[]): string {
  const lines = items.map((item) => {
    const words = Object.entries(item).map(([name, value]) => {
      return name === 'effect' || name === 'record' ? String(value) : `${name}=${JSON.stringify(value)}`;
    });
    return `  ${words.join(' ')}`;
  });
  return [`${shard} ${key} (revision ${revision})`, ...lines].join('\n');
}
