/**
 * A process that locks a data folder and keeps it. It prints `locked`, or the
 * reason why not.
 *
 *   node holder.js <folder> [child]
 *
 * With `child` it also starts a process that outlives it, and prints its pid.
 */
import { spawn } from 'node:child_process';
import { lockFolder } from '../../../src/storage/embedded/folder-lock.ts';

const [, , folder, mode] = process.argv;
try {
  const lock = lockFolder(folder!);
  process.stdin.once('data', () => {
    lock.release();
    console.log('released');
  });
  const child = mode === 'child' ? spawn('sleep', ['60'], { stdio: 'ignore', detached: true }) : undefined;
  console.log(`locked ${child?.pid ?? ''}`);
  setInterval(() => {}, 60_000);
} catch (error) {
  const { name, message } = error as Error;
  console.log(`${name}: ${message}`);
}
