/** The README's examples stay on the fast path of a server that has keys, a rate limit and quotas. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Holdfast } from '../../src/client/index.ts';
import { makeKey } from '../../src/platform/config/access/keys.ts';
import { type HoldfastServer, ROOT, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { DRIVERS, goMissing, PYTHON, PYTHON_CLIENT, pythonMissing, run } from './toolchains.ts';

const README_URL = 'http://127.0.0.1:7420';
const LOCKS_QUOTA = 100;
const { id, hash, key } = makeKey();

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: HoldfastServer;

beforeAll(async () => {
  folder = await temporaryFolder();
  const file = join(folder.path, 'keys.yaml');
  const keys = [{ id, hash, principal: 'shop', rights: ['lock', 'read'] }];
  const limits = [
    {
      principal: 'shop',
      requestsPerSecond: 100_000,
      locks: LOCKS_QUOTA,
      waiters: 100,
      sessions: 100,
      sockets: 100,
    },
  ];
  await writeFile(file, JSON.stringify({ keys, limits }), { mode: 0o600 });
  server = await startHoldfast({ folder: folder.path, args: ['--keys', file], apiKey: key });
});

afterAll(async () => {
  await server?.kill();
  await folder?.remove();
});

/** The first code block that has the README's address, with this server's address and `keyArgument` after it. */
async function example(language: string, keyArgument = ''): Promise<string> {
  const blocks = (await readFile(join(ROOT, 'README.md'), 'utf8')).split('```');
  const block = blocks.find((text) => text.startsWith(`${language}\n`) && text.includes(README_URL));
  if (block === undefined) throw new Error(`the README has no example in ${language}`);
  const address = new RegExp(`${README_URL}([\\w/-]*['"]?)`);
  return block.slice(language.length).replace(address, `${server.url}$1${keyArgument}`);
}

async function counters(): Promise<Map<string, number>> {
  const response = await fetch(`${server.url}/metrics`, { headers: { authorization: `Bearer ${key}` } });
  const samples = (await response.text()).matchAll(/^holdfast_((?:general_path|ops)_total\S*) (\d+)$/gm);
  return new Map([...samples].map(([, series, value]) => [series, Number(value)]));
}

/** The number of ops that `work` causes, and the reasons for which any of them took the general path. */
async function observe(work: () => Promise<unknown>): Promise<{ ops: number; reasons: string[] }> {
  const before = await counters();
  await work();
  const seen = { ops: 0, reasons: [] as string[] };
  for (const [series, value] of await counters()) {
    const rise = value - (before.get(series) ?? 0);
    if (/^ops.*"(acquire|release)"/.test(series)) seen.ops += rise;
    if (series.startsWith('general') && rise > 0) seen.reasons.push(/reason="(\w+)"/.exec(series)![1]);
  }
  return seen;
}

async function runTypeScript(): Promise<string> {
  return run(ROOT, [
    process.execPath,
    '--input-type=module',
    '-e',
    await example('js', `, apiKey: '${key}'`),
  ]);
}

describe("the README's example stays on the fast path", () => {
  test('in TypeScript', async () => {
    expect(await observe(runTypeScript)).toEqual({ ops: 2, reasons: [] });
  });

  test.skipIf(pythonMissing)('in Python', async () => {
    const command = [PYTHON, '-c', await example('python', `, api_key="${key}"`)];
    const env = { PYTHONPATH: join(PYTHON_CLIENT, 'src') };
    expect(await observe(() => run(folder.path, command, env))).toEqual({ ops: 2, reasons: [] });
  });

  test.skipIf(goMissing)('in Go', async () => {
    const file = join(folder.path, 'main.go');
    const program = `package main
      import ("context"; "fmt"; "time"; "holdfast.example/holdfast")
      func example(ctx context.Context, client *holdfast.Client) error {${await example('go')}return nil }
      func main() {
        client, _ := holdfast.New("${server.url}", holdfast.WithAPIKey("${key}"))
        defer client.Close()
        if err := example(context.Background(), client); err != nil { panic(err) }
      }`;
    await writeFile(file, program);
    // The driver's module resolves the import of the client.
    expect(await observe(() => run(join(DRIVERS, 'go'), ['go', 'run', file]))).toEqual({
      ops: 2,
      reasons: [],
    });
  });

  test('with curl', async () => {
    const command = ['sh', '-ec', await example('sh', ` --noproxy '*' -H 'authorization: Bearer ${key}'`)];
    const acquire = async () => expect(await run(folder.path, command)).toContain('HTTP/1.1 201');
    expect(await observe(acquire)).toEqual({ ops: 1, reasons: [] });
  });

  test('but not if its lock is watched, or beyond the quota', async ({ onTestFinished }) => {
    const client = new Holdfast({ url: server.url, apiKey: key, ttlMs: 600_000, timeoutMs: 120_000 });
    onTestFinished(() => client.close());
    for await (const _state of client.watch('order-3')) {
      expect((await observe(runTypeScript)).reasons).toContain('watched');
      break;
    }
    const exhaust = async (): Promise<void> => {
      for (let i = 0; i < 1_000 * LOCKS_QUOTA; i++) await client.acquire(`filler-${i}`);
    };
    const { reasons } = await observe(() =>
      expect(exhaust()).rejects.toMatchObject({ code: 'quota_exceeded' }),
    );
    expect(reasons).toContain('quota');
  });
});
