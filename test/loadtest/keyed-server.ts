/** A server with API keys for the tests of the load tools, and a way to run them. */
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll } from 'vitest';
import { makeKey } from '../../src/platform/config/access/keys.ts';
import { useFolder } from '../folder.ts';
import { type HoldfastServer, startHoldfast } from '../../harness/servers/holdfast.ts';

export interface KeyedServer {
  readonly url: string;
  readonly key: string;
  /** Every acquire with this key is rejected. */
  readonly readOnlyKey: string;
  get(path: string): Promise<string>;
  heldLocks(): Promise<unknown[]>;
}

export function useKeyedServer(): KeyedServer {
  const folder = useFolder();
  const [lock, read] = [makeKey(), makeKey()];
  let server: HoldfastServer;
  beforeAll(async () => {
    const file = join(folder, 'keys.yaml');
    const keys = Object.entries({ lock, read }).map(([right, { id, hash }]) => ({
      id,
      hash,
      principal: right,
      rights: [right],
    }));
    await writeFile(file, JSON.stringify({ keys }));
    server = await startHoldfast({ folder, args: ['--keys', file], apiKey: read.key });
  });
  afterAll(() => server?.kill());
  const get = async (path: string): Promise<string> =>
    (await fetch(server.url + path, { headers: { authorization: `Bearer ${read.key}` } })).text();
  return {
    get url() {
      return server.url;
    },
    key: lock.key,
    readOnlyKey: read.key,
    get,
    heldLocks: async () => (JSON.parse(await get('/v1/locks')) as { locks: unknown[] }).locks,
  };
}

export interface Ended {
  readonly code: unknown;
  readonly output: string;
}

export function runTool(program: string, args: readonly string[]): Promise<Ended> {
  return new Promise((resolve) => {
    execFile(program, args, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? error?.signal ?? 0, output: stdout + stderr }),
    );
  });
}
