/**
 * Checks the folders that the server writes to. A folder that does not exist yet is not created: its nearest
 * existing parent is checked instead. Test writes go to a temporary folder, which is deleted again.
 */
import { fdatasync, rmSync } from 'node:fs';
import { mkdtemp, open, stat, statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { Settings } from '../../platform/config/settings.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { Check, type Finding, median, timesOf } from '../../platform/finding.ts';
import { LIMITS } from '../../platform/limits.ts';
import { diskSpaceOf } from '../../storage/embedded/disk-space.ts';
import { fileSystemOf, LOCAL_DISK } from '../../storage/embedded/file-system.ts';
import { lockFolder } from '../../storage/embedded/folder-lock.ts';
import { checkLmdbFolder } from '../../storage/embedded/maintenance.ts';
import { maintenanceOf } from '../../storage/maintenance-engines.ts';
import { formatMib } from '../../storage/outage.ts';

const MIB = 1024 ** 2;
const SYNCS = 20;
const SLOW_SYNC_MS = 10;
/** Space for a shard's journal and the pages that LMDB has not reused yet. */
const SHARD_BYTES = 128 * MIB;

export async function checkDisks(settings: Settings, shards: readonly ShardSettings[]): Promise<Finding[]> {
  const { data, audit, auditMib } = settings;
  const stores = shards.flatMap((shard) => {
    const { checkFolder: describe } = maintenanceOf(shard);
    return describe === undefined ? [] : [{ folder: join(data, shard.name), describe }];
  });
  const hasData = shards.length > 0 && settings.role === 'owner';
  const findings = hasData ? await checkFolder(data, stores.length * SHARD_BYTES) : [];
  if (audit !== undefined) {
    findings.push(...(await checkFolder(audit, auditMib * MIB)));
    stores.push({ folder: audit, describe: checkLmdbFolder });
  }
  for (const { folder, describe } of stores) {
    const check = new Check('machine.data-file', folder);
    const fix = 'see the message, and docs/operating/recovery.md';
    findings.push(...(await check.run(fix, async () => check.ok(await describe(folder)))));
  }
  return findings;
}

/** @param neededBytes 0 if the folder holds no store, but only the positions of etcd shards */
async function checkFolder(folder: string, neededBytes: number): Promise<Finding[]> {
  const named = (id: string): Check => new Check(`machine.${id}`, folder);
  const writable = named('folder');
  const fix = 'name a folder on a local disk that this user may write to';
  const hasStore = neededBytes > 0;
  let scratch: string | undefined;
  const findings = await writable.run(fix, async () => {
    const space = checkSpace(
      writable,
      diskSpaceOf(await nearestExisting(folder))?.free ?? Infinity,
      neededBytes,
    );
    if (space.status === 'fail') return space;
    scratch = await scratchFolder(folder);
    const fileSystem = checkFileSystem(named('file-system'), (await statfs(scratch)).type, hasStore);
    if (hasStore && fileSystem.status !== 'fail') lockFolder(scratch).release();
    return [space, fileSystem, await checkSync(named('fsync'), join(scratch, 'probe'), hasStore)];
  });
  if (scratch !== undefined) rmSync(scratch, { recursive: true, force: true });
  if (hasStore || findings[0].status !== 'fail') return findings;
  return [
    writable.warn(`${findings[0].message}; without this folder, a restored etcd may go unnoticed`, fix),
  ];
}

/** Creates a temporary folder on the file system of `folder`. A container may have no other writable one. */
export async function scratchFolder(folder: string): Promise<string> {
  return mkdtemp(join(await nearestExisting(folder), '.holdfast-doctor-'));
}

async function nearestExisting(folder: string): Promise<string> {
  try {
    await stat(folder);
    return folder;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || folder === dirname(folder)) throw error;
    return nearestExisting(dirname(folder));
  }
}

function checkSpace(check: Check, free: number, needed: number): Finding {
  const message = free === Infinity ? 'writable' : `writable, ${formatMib(free)} free`;
  const fix = 'free some space, or enlarge the disk';
  if (free < LIMITS.diskReserveBytes) return check.fail('the disk is full', fix);
  return free < needed
    ? check.warn(`${message}, but it can grow to ${formatMib(needed)}`, fix)
    : check.ok(message);
}

export function checkFileSystem(check: Check, type: number, hasStore: boolean): Finding {
  const [name, kind] = fileSystemOf(type);
  if (!hasStore || kind === 'local') return check.ok(name);
  if (kind === 'network' || kind === 'guest')
    return check.fail(`${name} is a network file system, which can corrupt the store`, LOCAL_DISK);
  if (kind === 'unknown')
    return check.warn(`${name} may not keep memory maps and locks consistent`, LOCAL_DISK);
  return check.warn(`${name} loses its data with the container or at a reboot`, LOCAL_DISK);
}

async function checkSync(check: Check, path: string, hasStore: boolean): Promise<Finding> {
  const file = await open(path, 'wx');
  const page = Buffer.alloc(4_096, 1);
  try {
    const times = await timesOf(SYNCS, async () => {
      await file.write(page, 0, page.length, 0);
      // Under Yarn's Plug'n'Play, file.datasync() throws.
      await promisify(fdatasync)(file.fd);
    });
    const message = `median ${median(times).toFixed(1)} ms, slowest ${Math.max(...times).toFixed(1)} ms`;
    if (!hasStore || median(times) <= SLOW_SYNC_MS) return check.ok(message);
    return check.warn(
      `${message}; each commit waits for one flush`,
      'use a faster disk, such as a local SSD',
    );
  } finally {
    await file.close();
  }
}
