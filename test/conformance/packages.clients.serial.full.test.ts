/** The unit tests of the Python and Go clients, and the examples of their pages. */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type HoldfastServer, ROOT, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { startRestored } from './restored-server.ts';
import { GO_CLIENT, goMissing, PYTHON, PYTHON_CLIENT, pythonMissing, run } from './toolchains.ts';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: HoldfastServer;

beforeAll(async () => {
  folder = await temporaryFolder();
  server = await startRestored(folder.path);
});

afterAll(async () => {
  await server?.kill();
  await folder?.remove();
});

async function codeBlocks(page: string, language: string): Promise<string[]> {
  const text = (await readFile(join(ROOT, page), 'utf8')).replaceAll('http://127.0.0.1:7420', server.url);
  return [...text.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'gms'))].map(([, code]) => code);
}

/**
 * Wraps statements that use `ctx` and `client`, and may return an error. Their `lead` loses its first leadership,
 * and cancels `ctx` in the second.
 */
function goProgramOf(fragments: readonly string[]): string {
  const steps = fragments.map((code) => `func() error {\n${code}return nil\n},`).join('\n');
  return `package main
    import ("context"; "errors"; "fmt"; "os/signal"; "syscall"; "time"; "holdfast.example/holdfast")
    func main() {
      var ctx context.Context
      var cancel func()
      client, _ := holdfast.New("${server.url}")
      defer client.Close()
      leaderships := 0
      lead := func(ended context.Context, _ uint64) {
        if leaderships++; leaderships == 1 { client.ForceRelease(ctx, "scheduler", "test") } else { cancel() }
        <-ended.Done()
        fmt.Println("leadership", leaderships)
      }
      for _, step := range []func() error{\n${steps}\n} {
        ctx, cancel = context.WithCancel(context.Background())
        if err := step(); err != nil { panic(err) }
      }
    }`;
}

describe.skipIf(pythonMissing).concurrent('Python', () => {
  const python = (...args: string[]): Promise<string> => run(PYTHON_CLIENT, [PYTHON, '-m', ...args]);

  test('pytest', () => python('pytest', '--quiet'));

  test('the installed package runs the examples of its guide and of the README', async () => {
    const site = join(folder.path, 'site');
    const offline = ['--no-index', '--no-deps', '--no-build-isolation', '--no-compile'];
    await python('pip', 'install', '--quiet', ...offline, '--target', site, PYTHON_CLIENT);
    await readFile(join(site, 'holdfast/py.typed'));
    const outputOf = async (page: string): Promise<string> => {
      // The election runs until SIGTERM, in recipes.clients.serial.full.test.ts.
      const blocks = (await codeBlocks(page, 'python')).filter((code) => !code.includes('.campaign('));
      return run(folder.path, [PYTHON, '-c', blocks.join('\n')], {
        PYTHONPATH: site,
        HOLDFAST_URL: server.url,
      });
    };
    expect((await outputOf('docs/guides/python.md')).split('\n')).toEqual([
      expect.stringMatching(/^saving order-1 with fencing token \d{16}$/),
      'building with one of 10 permits',
      'shipping under order/42',
      '',
    ]);
    expect(await outputOf('README.md')).toMatch(/^order-3 \d+\n$/);
  });
});

describe.skipIf(goMissing).concurrent('Go', () => {
  // Without HOLDFAST_URL, the examples get a server of their own.
  test('go test -race, with the examples', async () => {
    const command = ['go', 'test', '-race', '-count=1', '-parallel=16', '-v'];
    expect(await run(GO_CLIENT, command, { HOLDFAST_URL: '' })).toContain('--- PASS: ExampleLock_Detach');
  });

  test('a module of its own runs the examples of the guide and of the README', async () => {
    const module = join(folder.path, 'module');
    const [install] = await codeBlocks('docs/guides/go.md', 'sh');
    const [program, ...fragments] = await codeBlocks('docs/guides/go.md', 'go');
    await mkdir(join(module, 'fragments'), { recursive: true });
    const rest = goProgramOf([...fragments, ...(await codeBlocks('README.md', 'go'))]);
    await writeFile(join(module, 'main.go'), program);
    await writeFile(join(module, 'fragments/main.go'), rest);
    await run(module, ['sh', '-ec', `go mod init example\n${install}`], { CHECKOUT: ROOT });
    expect(await run(module, ['go', 'run', '.'], { HOLDFAST_URL: server.url })).toMatch(
      /^saving with fencing token \d{16}\n$/,
    );
    expect(await run(module, ['go', 'run', './fragments'])).toMatch(
      /^leadership 1\nleadership 2\norder-3 \d+\n$/,
    );
  });
});
