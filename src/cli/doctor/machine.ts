/** Checks what this machine or container gives to the server: front end, open files, CPU and memory. */
import { availableParallelism } from 'node:os';
import { loadUws, REBOUND } from '../../api/transports/listeners/load-uws.ts';
import { cpuQuota } from '../../platform/resources/cgroups.ts';
import { systemMemoryBytes } from '../../platform/resources/memory-limit.ts';
import type { Settings } from '../../platform/config/settings.ts';
import { UnsupportedSystem } from '../../platform/errors.ts';
import { Check, type Finding } from '../../platform/finding.ts';
import { LIMITS } from '../../platform/limits.ts';
import { formatMib } from '../../storage/outage.ts';
import { MEMORY } from '../capacity/measured.ts';

/** For the connections to shards and peers, and for files. */
const OTHER_FILES = 1_000;
/** An allowance for the heap and buffers of each worker after the first. */
const WORKER_BYTES = 64 * 1024 ** 2;
const SECOND_WORKER =
  'A second worker pays only if the first keeps a core busy and another core is idle. At lower loads it can halve the rate';

export interface Resources {
  readonly openFiles: number;
  /** May be a fraction, in a container. */
  readonly cores: number;
  readonly memoryBytes: number;
}

export function checkFront({ front, data }: Settings): Finding {
  const check = new Check('machine.front');
  if (front === 'node') return check.ok('node:http, as configured');
  try {
    const { source, isOfficial, isRebound, failures } = loadUws(data);
    const origin = isOfficial ? 'an official release' : "a third party's copy";
    const message = `uWebSockets.js from ${source}, ${origin}${isRebound ? `, loaded ${REBOUND}` : ''}`;
    if (failures.length === 0) return check.ok(message);
    return check.warn(
      `${message}, because of ${failures.join('; ')}`,
      'install an official release for this version of Node, or remove it',
    );
  } catch (error) {
    if (!(error instanceof UnsupportedSystem)) throw error;
    const fix = 'use a system on which it loads, or set --front node';
    return front === 'uws'
      ? check.fail(error.message, fix)
      : check.warn(`the slower node:http is used, because ${error.message}`, fix);
  }
}

/** Call this before any socket is open, because Node's report looks up the names of their addresses. */
export function readResources(memoryBytes = systemMemoryBytes()): Resources {
  const { userLimits } = process.report.getReport() as {
    userLimits?: { open_files: { soft: number | string } };
  };
  const soft = userLimits?.open_files.soft;
  return {
    openFiles: typeof soft === 'number' ? soft : Infinity,
    cores: Math.min(availableParallelism(), cpuQuota('/')),
    memoryBytes,
  };
}

export function checkResources({ openFiles, cores, memoryBytes }: Resources, workers: number): Finding[] {
  // A gateway has no workers, and holds no locks.
  if (workers === 0) return [checkOpenFiles(openFiles)];
  return [checkOpenFiles(openFiles), checkCpu(cores, workers), checkMemory(memoryBytes, workers)];
}

function checkOpenFiles(limit: number): Finding {
  const check = new Check('machine.open-files');
  if (limit >= LIMITS.socketsMax + OTHER_FILES)
    return check.ok(limit === Infinity ? 'no limit' : `up to ${limit}`);
  return check.warn(
    `the limit of ${limit} is too low for the ${LIMITS.socketsMax} sockets that the server accepts`,
    'raise the hard limit to 65536: ulimit -Hn, LimitNOFILE in systemd, or --ulimit nofile in Docker',
  );
}

function checkCpu(cores: number, workers: number): Finding {
  const check = new Check('machine.cpu');
  const message = `cores: ${Number(cores.toFixed(2))}, workers: ${workers}`;
  if (workers <= cores) return check.ok(cores > 2 || workers > 1 ? `${message}. ${SECOND_WORKER}` : message);
  return check.warn(
    `${message}; a process that is throttled pauses, and can lose its leases`,
    workers > 1 ? 'set --workers 1, or raise the CPU limit' : 'raise the CPU limit to 1 or more',
  );
}

function checkMemory(bytes: number, workers: number): Finding {
  const check = new Check('machine.memory');
  const needed = MEMORY.processBytes + (workers - 1) * WORKER_BYTES;
  const message = `${formatMib(bytes)}; about ${formatMib(needed)} are needed for ${MEMORY.locks.toLocaleString('en-US')} locks with --workers ${workers}`;
  if (bytes >= needed) return check.ok(message);
  return check.warn(message, `raise the memory limit${workers > 1 ? ', or lower --workers' : ''}`);
}
