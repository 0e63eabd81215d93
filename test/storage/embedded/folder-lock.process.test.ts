import { spawn, spawnSync, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  checkUnlocked,
  FolderInUse,
  FolderLockError,
  lockFolder,
  ShardInUse,
} from '../../../src/storage/embedded/folder-lock.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { compileScript, type Script } from './compile.ts';

vi.mock('node:child_process', { spy: true });

let holder: Script;
let folder: string;
const started: ChildProcessWithoutNullStreams[] = [];

beforeAll(() => {
  holder = compileScript('holder');
});
afterAll(() => holder.remove());
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-lock-'));
});
afterEach(async () => {
  await Promise.all(started.splice(0).map(kill));
  rmSync(folder, { recursive: true });
});

async function kill(child: ChildProcessWithoutNullStreams): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const gone = once(child, 'exit');
  child.kill('SIGKILL');
  await gone;
}

interface Holder {
  readonly child: ChildProcessWithoutNullStreams;
  readonly pid: number;
  readonly said: string;
  next(): Promise<string>;
}

async function start(mode = ''): Promise<Holder> {
  const child = spawn(process.execPath, [holder.path, folder, mode]);
  started.push(child);
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const next = async (): Promise<string> => String((await lines.next()).value);
  return { child, pid: child.pid!, said: await next(), next };
}

const needsFlock = process.platform === 'linux';

describe('the lock of a data folder', () => {
  it('creates the folder so that no other user can read the locks in it', () => {
    const fresh = join(folder, 'outer', 'data');
    lockFolder(fresh).release();
    expect(statSync(fresh).mode & 0o777).toBe(0o700);
  });

  it('admits one process, and names it in the error for the second', async () => {
    const first = await start();
    expect(first.said).toContain('locked');
    const second = await start();
    expect(second.said).toBe(
      `FolderLockError: ${folder}: the data folder is in use by process ${first.pid} on ${hostname()}; allowed: one process for a folder`,
    );
    expect(() => lockFolder(folder)).toThrow(FolderLockError);
  });

  it('holds without its lock file, which a second process then leaves alone', async () => {
    await start();
    rmSync(join(folder, 'holdfast.lock'));
    for (const attempt of [lockFolder, checkUnlocked]) expect(() => attempt(folder)).toThrow(FolderInUse);
    expect(existsSync(join(folder, 'holdfast.lock'))).toBe(false);
  });

  it.each(['folder', 'file', 'hard'])(
    'covers a shard that another data folder reaches by a %s link',
    async (kind) => {
      const [shard, other] = [join(folder, 's0'), join(folder, 'other.data')];
      await openEmbeddedStore({ name: 's0', folder: shard }).close();
      const held = await start();
      mkdirSync(kind === 'folder' ? other : join(other, 'x'), { recursive: true });
      if (kind === 'folder') symlinkSync(shard, join(other, 'x'));
      else (kind === 'file' ? symlinkSync : linkSync)(join(shard, 'data.mdb'), join(other, 'x', 'data.mdb'));
      for (const attempt of [lockFolder, checkUnlocked]) expect(() => attempt(other)).toThrow(ShardInUse);
      // As when an operator adds the shard to a running server.
      expect(() => openEmbeddedStore({ name: 'x', folder: join(other, 'x') })).toThrow(ShardInUse);
      await kill(held.child);
      lockFolder(other).release();
    },
  );

  it('is free immediately after kill -9, every time', async () => {
    for (let i = 0; i < 5; i++) {
      const held = await start();
      expect(held.said).toContain('locked');
      await kill(held.child);
      // There must not even be a short delay for the next process.
      const lock = lockFolder(folder);
      expect(JSON.parse(readFileSync(join(folder, 'holdfast.lock'), 'utf8'))).toMatchObject({
        pid: process.pid,
      });
      lock.release();
    }
  });

  it('is not kept alive by a child of its process', async () => {
    const held = await start('child');
    const child = Number(held.said.split(' ')[1]);
    try {
      await kill(held.child);
      process.kill(child, 0);
      lockFolder(folder).release();
    } finally {
      process.kill(child, 'SIGKILL');
    }
  });

  it('stays held while its process is paused', async () => {
    const held = await start();
    held.child.kill('SIGSTOP');
    expect(() => lockFolder(folder)).toThrow(`process ${held.pid} `);
    held.child.kill('SIGCONT');
  });

  it('can be released', async () => {
    const held = await start();
    held.child.stdin.write('\n');
    expect(await held.next()).toBe('released');
    const lock = lockFolder(folder);
    expect((await start()).said).toContain(`in use by process ${process.pid} `);
    lock.release();
    expect((await start()).said).toContain('locked');
  });

  it('goes to one of many that start at once', async () => {
    const holders = await Promise.all(Array.from({ length: 6 }, () => start()));
    const winners = holders.filter(({ said }) => said.startsWith('locked'));
    expect(winners).toHaveLength(1);
    for (const { said } of holders) expect(said).toMatch(/^locked|^FolderLockError: .* in use by /);
  });

  it('ignores the lock file of an earlier process', () => {
    writeFileSync(join(folder, 'holdfast.lock'), `{"pid":${process.pid},"host":"elsewhere"}`);
    lockFolder(folder).release();
    writeFileSync(join(folder, 'holdfast.lock'), 'not JSON');
    const lock = lockFolder(folder);
    writeFileSync(join(folder, 'holdfast.lock'), 'not JSON');
    expect(() => lockFolder(folder)).toThrow('in use by another process;');
    lock.release();
  });

  it('creates the folder, and reports when it cannot', () => {
    lockFolder(join(folder, 'a', 'b')).release();
    writeFileSync(join(folder, 'file'), '');
    const inFile = (): unknown => lockFolder(join(folder, 'file', 'data'));
    expect(inFile).toThrow(FolderLockError);
    expect(inFile).toThrow(/the data folder cannot be used: ENOTDIR/);
  });
});

describe('a system that cannot lock', () => {
  it('reports Windows as unsupported, and suggests alternatives', () => {
    const { platform } = process;
    Object.defineProperty(process, 'platform', { value: 'win32' });
    onTestFinished(() => void Object.defineProperty(process, 'platform', { value: platform }));
    expect(() => lockFolder(folder)).toThrow(/Windows.*WSL 2.*etcd/);
  });

  it.runIf(needsFlock)('finds flock outside PATH', () => {
    vi.stubEnv('PATH', folder);
    onTestFinished(() => void vi.unstubAllEnvs());
    expect(() => lockFolder(folder).release()).not.toThrow();
  });

  it.runIf(needsFlock)('names the missing program', () => {
    vi.mocked(spawnSync).mockReturnValueOnce(spawnSync('no-such-program'));
    expect(() => lockFolder(folder)).toThrow('the program flock is not installed (package util-linux)');
  });
});
