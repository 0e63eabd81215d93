/**
 * Compares the limits that Linux sets for this process with what its threads and stores need. V8 and LMDB crash
 * without a message when they reach one, so `serve` and `doctor` both check first.
 */
import { statSync } from 'node:fs';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { groupMemory, systemFile, tasksMax } from '../platform/resources/cgroups.ts';
import type { Settings } from '../platform/config/settings.ts';
import type { ShardSettings } from '../platform/config/shards.ts';
import { UnsupportedSystem } from '../platform/errors.ts';
import { LIMITS } from '../platform/limits.ts';
import type { Log } from '../platform/log.ts';
import { dataFileOf } from './embedded/data-file.ts';
import { MAP_BYTES } from './embedded/environment.ts';
import { isSharedShard } from './engines.ts';
import { formatMib } from './outage.ts';

const MIB = 1024 ** 2;
/** V8 reserves up to 512 MiB for the code of each thread. That also counts as data. */
const THREAD_ADDRESS_BYTES = 700 * MIB;
/** Node's own code, and the stacks and allocator arenas of its pools. */
const BASE_ADDRESS_BYTES = 1_200 * MIB;
/** V8 reserves this much for a WebAssembly memory, which Kafka's compression has. */
const WASM_ADDRESS_BYTES = 10_240 * MIB;
/** With less memory for the main thread and each worker, the process is killed before it holds many locks. */
const THREAD_MEMORY_BYTES = 48 * MIB;

interface Need {
  readonly name: string;
  /** How operators set the limit. */
  readonly source: string;
  readonly limit: number;
  /** No start succeeds with less. */
  readonly least: number;
  /** What an idle server was measured to use, with a margin. */
  readonly usual: number;
  readonly format?: (amount: number) => string;
}

export interface Shortage {
  readonly message: string;
  readonly fix: string;
  /** False if the server may still start, because its needs vary between systems. */
  readonly isCertain: boolean;
}

/** @throws UnsupportedSystem if the process cannot start within its limits */
export function checkProcessLimits(
  settings: Settings,
  shards: readonly ShardSettings[],
  log: Log<'error'>,
): void {
  for (const { message, fix, isCertain } of findShortages(settings, shards)) {
    if (isCertain) throw new UnsupportedSystem(`${message}: ${fix}`);
    log.error({}, `${message}, so this process may crash: ${fix}`);
  }
}

export function findShortages(settings: Settings, shards: readonly ShardSettings[]): Shortage[] {
  return needsOf(settings, shards)
    .filter(({ limit, usual }) => limit < usual)
    .map(({ name, source, limit, least, usual, format = String }) => ({
      message: `the limit on ${name} is ${format(limit)}, but these settings need about ${format(usual)}`,
      fix: `raise or remove it (${source})`,
      isCertain: limit < least,
    }));
}

function needsOf({ workers, data, audit, kafka }: Settings, shards: readonly ShardSettings[]): Need[] {
  const local = shards.filter((shard) => !isSharedShard(shard)).map(({ name }) => join(data, name));
  const shared = shards.length - local.length;
  const files = [...local, ...(audit === undefined ? [] : [audit])].map(dataFileBytes);
  const mapped = files.reduce((sum, bytes) => sum + Math.max(bytes, MAP_BYTES), 0);
  // The main thread, the workers, the keeper and the audit thread.
  const threads = 1 + workers + Number(shared > 0 && workers > 0) + Number((audit ?? kafka) !== undefined);
  const limits = systemFile('/proc/self/limits');
  const limitOn = (name: string): number =>
    Number(new RegExp(`^Max ${name} +(\\d+)`, 'm').exec(limits)?.[1] ?? Infinity);
  const bytes = (name: string, source: string) => ({ name, source, limit: limitOn(name), format: formatMib });
  return [
    {
      ...bytes('address space', 'ulimit -v, LimitAS in systemd'),
      least: mapped + threads * 128 * MIB,
      usual: mapped + threads * THREAD_ADDRESS_BYTES + BASE_ADDRESS_BYTES + (kafka ? WASM_ADDRESS_BYTES : 0),
    },
    {
      ...bytes('data size', 'ulimit -d, LimitDATA in systemd'),
      least: threads * 32 * MIB,
      usual: threads * THREAD_ADDRESS_BYTES,
    },
    {
      ...bytes('file size', 'ulimit -f, LimitFSIZE in systemd'),
      least: 0,
      usual: Math.max(0, ...files.map((size) => size + 4 * LIMITS.commitBytesMax)),
    },
    {
      ...bytes('memory', "MemoryMax in systemd, or the container's memory limit"),
      limit: Math.min(totalmem(), groupMemory().maxBytes),
      // Swap may make up for it.
      least: 0,
      usual: (1 + workers) * THREAD_MEMORY_BYTES,
    },
    {
      name: 'open files',
      source: 'ulimit -n, LimitNOFILE in systemd',
      limit: limitOn('open files'),
      least: 16 + 3 * threads,
      usual: 32 + threads * (5 + 3 * shared) + 4 * files.length,
    },
    {
      name: 'threads',
      source: "ulimit -u, TasksMax in systemd, or the container's pids limit",
      limit: Math.min(process.getuid?.() === 0 ? Infinity : limitOn('processes'), tasksMax()),
      least: threads,
      usual: 12 + threads + workers * local.length,
    },
  ];
}

function dataFileBytes(folder: string): number {
  try {
    return statSync(dataFileOf(folder)).size;
  } catch {
    // Opening the store creates the file, or says why it can't.
    return 0;
  }
}
