/** The guide "Other languages": clients that OpenAPI Generator makes with its command, and its example as printed. */
import { once } from 'node:events';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { delimiter, dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { cacheFolder } from '../../src/cli/dev/programs/provide.ts';
import { until } from '../../harness/patience.ts';
import { type HoldfastServer, ROOT, startHoldfast } from '../../harness/servers/holdfast.ts';
import {
  GENERATOR_VERSION,
  provideDotnet,
  provideOpenApiGenerator,
  providePhp,
  provideRuby,
  provideRust,
} from '../../harness/servers/programs/generated-clients.ts';
import { QUICK_JAVA } from '../../harness/servers/programs/java.ts';
import { HttpClient, lockPath } from '../e2e/http.ts';
import { useFolder } from '../folder.ts';
import { run } from './toolchains.ts';

const GUIDE = await readFile(join(ROOT, 'docs/guides/other-languages.md'), 'utf8');
const PATIENTLY = { timeout: 120_000 };
const NAMES = [
  'my job',
  'my+job',
  'a/../b?c=d&e#f',
  '100%25 "\\\'',
  'größe-锁-😀',
  '{name}$1',
  'é'.repeat(250),
];

interface Language {
  readonly generator: string;
  readonly provide: () => Promise<void>;
  /** Its files in generated/, and where they go in the generated folder. */
  readonly files: Readonly<Record<string, string>>;
  readonly build?: readonly string[];
  readonly command: readonly string[];
  readonly writesSpaceAsPlus: boolean;
}

const CARGO_TARGET = cacheFolder('generated-rust');
const LANGUAGES: readonly Language[] = [
  {
    generator: 'ruby',
    provide: provideRuby,
    files: { 'check.rb': 'check.rb' },
    command: ['ruby', '-Ilib', 'check.rb'],
    writesSpaceAsPlus: true,
  },
  {
    generator: 'php',
    provide: providePhp,
    files: { 'check.php': 'check.php' },
    command: ['php', 'check.php'],
    writesSpaceAsPlus: false,
  },
  {
    generator: 'rust',
    provide: provideRust,
    files: { 'check.rs': 'src/bin/check.rs' },
    // Without TLS, the build needs no OpenSSL.
    build: [
      'cargo',
      'build',
      '--quiet',
      '--no-default-features',
      '--config',
      'profile.dev.debug=0',
      '--target-dir',
      CARGO_TARGET,
    ],
    command: [join(CARGO_TARGET, 'debug/check')],
    writesSpaceAsPlus: true,
  },
  {
    generator: 'csharp',
    provide: async () =>
      void (ENV['PATH'] = dirname(await provideDotnet()) + delimiter + process.env['PATH']),
    files: { 'check.cs': 'check.cs', 'check.csproj': 'check.csproj' },
    build: [
      'dotnet',
      'build',
      'check.csproj',
      '--disable-build-servers',
      '--verbosity',
      'quiet',
      '--output',
      'out',
    ],
    command: ['dotnet', 'out/check.dll'],
    writesSpaceAsPlus: false,
  },
];

const folder = useFolder();
const ENV: Record<string, string> = {
  LC_ALL: 'C.UTF-8',
  DOTNET_CLI_HOME: folder,
  DOTNET_CLI_TELEMETRY_OPTOUT: '1',
  DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE: '1',
};
let server: HoldfastServer;
let http: HttpClient;

beforeAll(async () => {
  server = await startHoldfast({ folder, args: ['--workers', '1'] });
  http = new HttpClient(server.url);
  await writeFile(join(folder, 'openapi.json'), await (await fetch(`${server.url}/openapi.json`)).text());
});
afterAll(() => server?.stop());

const stateOf = async (name: string) => (await http.get(name)).body;

async function generate({ generator, provide, files, build }: Language): Promise<string> {
  await provide();
  const printed = new RegExp(`^java -jar \\S+-${GENERATOR_VERSION}.jar (generate .*-g ${generator} .*)`, 'm');
  const args = printed.exec(GUIDE)![1].split(' ');
  await run(folder, [...QUICK_JAVA, '-jar', await provideOpenApiGenerator(), ...args]);
  const output = join(folder, args[args.indexOf('-o') + 1]);
  for (const [from, to] of Object.entries(files))
    await cp(join(import.meta.dirname, 'generated', from), join(output, to));
  if (build !== undefined) await run(output, build, ENV);
  return output;
}

test.for(LANGUAGES)('a generated $generator client', { timeout: 900_000 }, async (language) => {
  const output = await generate(language);
  const names = NAMES.map((name) => `${language.generator}:${name}`);
  const claims = await Promise.all(names.map((name) => http.acquire(name, { ttlMs: 600_000 })));
  const releaseToWaiters = async (): Promise<void> => {
    for (const [i, name] of names.entries()) {
      await until(async () => (await stateOf(name)).queueLength === 1, PATIENTLY);
      await http.release(name, claims[i].body.lockToken);
    }
  };
  const running = run(output, [...language.command, server.url, ...names], ENV);
  const [printed] = await Promise.all([running, releaseToWaiters()]);

  const tokens = printed.match(/(?<=^wait )\d{16}(?= )/gm)!;
  const expected = names.flatMap((name, i) => [
    'try lock_held',
    `wait ${tokens[i]} ${name}`,
    `renew ${tokens[i]}`,
    `path ${language.writesSpaceAsPlus && name.includes(' ') ? 'bad_request' : tokens[i]}`,
    `batch ${tokens[i]} true ${tokens[i]} lock_held`,
    'job ran',
    'job already_succeeded',
    'attempts 1',
  ]);
  expect(printed.trimEnd().split('\n')).toEqual([...expected, 'done']);
  for (const [i, name] of names.entries()) {
    expect(Number(tokens[i])).toBeGreaterThan(claims[i].body.fencingToken);
    expect((await stateOf(name)).held).toBe(false);
  }
});

describe('the example', () => {
  const NAME = 'monthly report';
  const start = (url = server.url) => run(folder, ['ruby', 'lock.rb'], { ...ENV, HOLDFAST_URL: url });

  beforeAll(async () => {
    await provideRuby();
    await writeFile(join(folder, 'lock.rb'), /```ruby\n(.*?)```/s.exec(GUIDE.split('## A complete')[1])![1]);
  });

  test('waits, works beyond its TTL and releases, although responses are lost', async ({
    onTestFinished,
  }) => {
    const seen = new Set<string | undefined>();
    const proxy = createServer((incoming, outgoing) => {
      const { method, url, headers } = incoming;
      const forwarded = request(server.url + url, { method, headers }, (response) => {
        if (seen.has(url)) response.pipe(outgoing.writeHead(response.statusCode!, response.headers));
        else outgoing.destroy();
        seen.add(url);
      });
      incoming.pipe(forwarded);
    }).listen(0, '127.0.0.1');
    onTestFinished(() => void proxy.close());
    await once(proxy, 'listening');

    const { lockToken } = (await http.acquire(NAME, { ttlMs: 600_000 })).body;
    const running = start(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
    await until(async () => (await stateOf(NAME)).queueLength === 1, PATIENTLY);
    await http.release(NAME, lockToken);
    expect(await running).toMatch(/^(step \d+ with fencing token \d{16}\n){12}$/);
    expect([...seen]).toEqual(['/v1/acquire', '/v1/renew', '/v1/release']);
    expect((await stateOf(NAME)).held).toBe(false);
  });

  test('stops its work when it has lost the lock', async () => {
    const failed = expect(start()).rejects.toThrow('lost the lock');
    await until(async () => (await stateOf(NAME)).held, PATIENTLY);
    await http.call('DELETE', `${lockPath(NAME)}?force=true&reason=test`);
    await failed;
  });
});
