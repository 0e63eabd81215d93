/** Commands that read over HTTP, against a server with given responses. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { blocked } from '../../../src/cli/client/blocked.ts';
import { get } from '../../../src/cli/client/states.ts';

type Response = readonly [status: number, body: object];

function problem(status: number, code: string): Response {
  return [status, { type: `urn:holdfast:error:${code}`, code }];
}

/** Sends these responses in order. Returns its address. */
async function serve(...responses: Response[]): Promise<string> {
  const server = createServer((_, response) => {
    const [status, body] = responses.shift()!;
    response.writeHead(status, { connection: 'close' }).end(JSON.stringify(body));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it('get retries during a failover, but not a rejected key', async () => {
  const url = await serve(
    problem(503, 'shard_unavailable'),
    problem(401, 'unauthenticated'),
    problem(403, 'forbidden'),
  );
  await expect(get('a', { url })).rejects.toMatchObject({ code: 'unauthenticated' });
});

it('blocked names a shard that is down, and exits with 75', async () => {
  const url = await serve([200, { locks: [], cycles: [], truncated: false, missing: ['shard:s1', 'p7'] }]);
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  expect(await blocked(undefined, { url })).toBe(75);
  expect(write.mock.calls).toEqual([
    ['holdfast: incomplete: shard s1 is down; process p7 did not respond\n'],
  ]);
});

it('blocked does not call a busy lock free while its next grant is being stored', async () => {
  const waiters = [{ owner: 'next', mode: 'exclusive', waitedMs: 2_000 }];
  const locks = [{ name: 'hot', holders: [], holderCount: 1, waiters, queueLength: 1 }];
  const url = await serve([200, { locks, cycles: [], truncated: false, missing: [] }]);
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  await blocked(undefined, { url });
  expect(write.mock.calls.map(([text]) => text).join('')).toContain('hot\t(changing hands)');
});
