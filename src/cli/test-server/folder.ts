/** The test server's data folder, which is removed however the server ends. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';

/** Its standard input closes when the server's process is gone. */
const REMOVER = `process.stdin.resume().on('close', () => fs.rmSync(process.argv[1], { recursive: true, force: true }))`;

export function makeTemporaryFolder(): string {
  const folder = resolve(tmpdir(), `holdfast-test-server-${randomBytes(8).toString('hex')}`);
  // For a SIGKILL. The remover has a session of its own, so it survives that of the whole process group.
  spawn(process.execPath, ['--eval', REMOVER, folder], {
    detached: true,
    env: { ...process.env, NODE_OPTIONS: '' },
    stdio: ['pipe', 'ignore', 'ignore'],
    windowsHide: true,
  });
  mkdirSync(folder, { mode: 0o700 });
  return folder;
}

/**
 * A parent that waits for the server can then rely on the removal, even if its container ends next. Call this after
 * the store has opened, because the store's own exit handler restores missing files.
 */
export function removeAtExit(folder: string): void {
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
}
