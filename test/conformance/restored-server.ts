/** A server whose fencing tokens have 16 digits, because its data comes from a backup. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { holdfast } from '../cli/command.ts';
import { type HoldfastServer, startHoldfast } from '../../harness/servers/holdfast.ts';

export async function startRestored(folder: string, args: readonly string[] = []): Promise<HoldfastServer> {
  await (await startHoldfast({ folder })).kill();
  for (const step of ['backup saved', 'restore saved --longest-ttl 1s']) {
    const ran = await holdfast(['shards', ...step.split(' '), '--data', join(folder, 'data')], folder);
    expect(ran.code, ran.stderr).toBe(0);
  }
  return startHoldfast({ folder, args });
}
