/** The test fixtures for Python, Go and Java: their own tests, and the examples of their page. */
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { copyJavaSources, MAVEN_FLAGS } from '../../harness/servers/programs/java.ts';
import { provideVirtualEnvironment, PYTHON_TEST_PLUGINS } from '../../harness/servers/programs/languages.ts';
import { useFolder } from '../folder.ts';
import {
  GO_CLIENT,
  goMissing,
  javaMissing,
  PYTHON,
  PYTHON_CLIENT,
  pythonMissing,
  run,
} from './toolchains.ts';

const PROGRAM = { HOLDFAST_PROGRAM: join(ROOT, 'dist/cli/main.js') };
const JAVA_IMPORTS = [
  'static org.junit.jupiter.api.Assertions',
  'org.junit.jupiter.api',
  'org.junit.jupiter.api.extension',
  'org.springframework.boot.test.context',
  'org.springframework.test.context.bean.override.convention',
  'dev.holdfast',
];
/** It makes its client as the Java guide does. */
const SPRING_APPLICATION = `
@org.springframework.boot.SpringBootConfiguration class Shop {
  @org.springframework.context.annotation.Bean Holdfast client() { return Holdfast.fromEnv(); }
}
class CheckoutTest extends ShopTest {
  @org.springframework.beans.factory.annotation.Autowired Holdfast client;
  @Test void reachesTheService() {
    try (var lock = client.lock("a").acquire()) { assertTrue(service.client().get(lock.name()).held()); }
  }
}`;
/** Its settings make the client, before any conftest.py. The second test finds nothing of the first. */
const DJANGO_APPLICATION = {
  'settings.py': `
import os
from holdfast import Holdfast

LOCKS = Holdfast.from_env()
INHERITED = os.getenv("HOLDFAST_CA") or os.getenv("HOLDFAST_CLUSTER_ID")
`,
  'test_b.py': `
import pytest
from django.conf import settings

@pytest.mark.parametrize("turn", [1, 2, 3])
def test_empty(turn):
    assert not settings.INHERITED
    assert settings.LOCKS.once("job", "today", lambda lock: None).ran
    assert settings.LOCKS.try_acquire("left")

def test_same_service(holdfast_service):
    assert settings.LOCKS.try_acquire("left")
    assert not holdfast_service.client().try_acquire("left")
`,
};
/** The developer's shell has these. Nothing can listen on port 0. */
const REAL_SERVER = { HOLDFAST_URL: 'http://127.0.0.1:0', HOLDFAST_CA: 'missing', HOLDFAST_CLUSTER_ID: 'x' };
const DOTENV =
  'HOLDFAST_API_KEY=real\nHOLDFAST_CA=missing\nHOLDFAST_CLUSTER_ID=0123456789abcdef\nHOLDFAST_URL=';
const OPTION = '[tool.pytest]\nholdfast_set_env = true\n';
const INI = '[pytest]\naddopts = -q\n';
const load = (override: string): string =>
  `import dotenv; dotenv.load_dotenv(".env", override=${override})\n`;
const APP = 'import holdfast; locks = holdfast.Holdfast.from_env()\n';
const TEST = 'def test_a():\n    from app import locks\n    assert locks.try_acquire("a")\n';
const OWN_CLIENT = 'import holdfast, os; locks = holdfast.Holdfast(os.environ["HOLDFAST_URL"])\n';
const [PASSES, IGNORED, REPLACED] = [
  /\b1 passed/,
  /sets holdfast_set_env, but pytest does not read it/,
  /has replaced HOLDFAST_URL/,
];
/** What a project has besides the option in pyproject.toml, pytest's flags, and what pytest then prints. */
const PROJECTS: [string, Record<string, string>, string, RegExp][] = [
  [
    'a pytest.ini',
    { 'pytest.ini': INI },
    '',
    /pyproject.toml sets holdfast_set_env, .* section of .*pytest.ini/,
  ],
  ['an empty pytest.toml', { 'pytest.toml': '' }, '', IGNORED],
  ['a pytest.ini with the option', { 'pytest.ini': '[pytest]\nholdfast_set_env = true' }, '', PASSES],
  [
    'a pytest.ini that turns it off',
    { 'pytest.ini': '[pytest]\nholdfast_set_env = false', 'test_a.py': 'def test_a(): pass' },
    '',
    PASSES,
  ],
  ['a tox.ini', { 'tox.ini': INI }, '', PASSES],
  ['a tox.ini beside its tests', { 'tests/tox.ini': INI, 'tests/test_b.py': TEST }, 'tests', IGNORED],
  ['a file of its own', { 'ci.ini': INI }, '-c ci.ini', IGNORED],
  ['another section', { 'pyproject.toml': '[tool.ruff]\nholdfast_set_env = true' }, '', IGNORED],
  [
    'a folder above it',
    { 'pyproject.toml': '', 'shop/pyproject.toml': OPTION, 'shop/test_b.py': TEST },
    '-k test_b -n 1',
    IGNORED,
  ],
  ['no plugins', {}, '--disable-plugin-autoload', /has not loaded the plugin/],
  ['the plugin by name', {}, '--disable-plugin-autoload -p holdfast', PASSES],
  [
    'the plugin in a conftest',
    { 'conftest.py': 'pytest_plugins = ["holdfast._pytest_plugin"]' },
    '--disable-plugin-autoload',
    /has not loaded the plugin/,
  ],
  ['an earlier plugin that imports it', {}, '-p app', /let no other plugin import/],
  ['a later plugin that imports it', {}, '-p holdfast -p app', /from_env has run before/],
  ['a .env', { 'app.py': load('False') + APP }, '', PASSES],
  ['a .env that a plugin loads first', { 'early.py': load('True') }, '-p early', PASSES],
  ['a .env that overrides during a test', { 'app.py': load('True') + APP }, '', REPLACED],
  [
    'a .env that overrides for its own client',
    { 'conftest.py': load('True'), 'app.py': OWN_CLIENT },
    '-n 1',
    REPLACED,
  ],
  [
    'a .env that overrides in a child process',
    {
      'app.py': load('True') + APP,
      'test_a.py': 'import subprocess, sys\ndef test_a(): subprocess.check_call([sys.executable, "app.py"])',
    },
    '',
    REPLACED,
  ],
];
const MOVED_CLOCKS = `
import datetime, freezegun, pytest, time_machine

@pytest.mark.parametrize("travel", [freezegun.freeze_time, time_machine.travel])
def test_a_year_later(holdfast_service, travel):
    client = holdfast_service.client(ttl=3600)
    with client.lock_all(["a", "b"]) as group, client.lock("c") as lock:
        with travel(datetime.datetime.now() + datetime.timedelta(days=365)):
            lock.renew()
            group.assert_held()
            with pytest.raises(Exception, match="has 1 holders"):
                holdfast_service.wait_for("c", holders=0, timeout=0.1)
`;

const folder = useFolder();

async function codeBlocks(page: string, language: string): Promise<string[]> {
  const text = await readFile(join(ROOT, 'docs/guides', page), 'utf8');
  return [...text.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'gms'))].map(([, code]) => code);
}

async function project(name: string, files: Record<string, string>): Promise<string> {
  const path = join(folder, name);
  for (const [file, text] of Object.entries(files)) {
    await mkdir(dirname(join(path, file)), { recursive: true });
    await writeFile(join(path, file), text);
  }
  return path;
}

describe.skipIf(pythonMissing)('Python', () => {
  const pytest = [PYTHON, '-m', 'pytest', '--quiet'];

  test('its own tests pass', () => run(PYTHON_CLIENT, [...pytest, 'tests/test_testing.py']));

  describe('the installed package', () => {
    let env: NodeJS.ProcessEnv;
    let withPlugins: string[];
    beforeAll(async () => {
      const site = join(folder, 'site');
      const offline = ['--no-index', '--no-deps', '--no-build-isolation', '--no-compile'];
      await run(folder, [PYTHON, '-m', 'pip', 'install', ...offline, '--target', site, PYTHON_CLIENT]);
      env = { ...PROGRAM, ...REAL_SERVER, PYTHONPATH: site };
      withPlugins = [(await provideVirtualEnvironment(PYTHON_TEST_PLUGINS)).path, ...pytest.slice(1)];
    });

    test('runs the examples, and keeps locks while the clock moves', async () => {
      const [tests] = await codeBlocks('testing.md', 'python');
      const path = await project('plain', { 'test_a.py': tests, 'test_b.py': MOVED_CLOCKS });
      expect(await run(path, withPlugins, env)).toMatch(/\b\d+ passed in/);
    });

    test.for([[[]], [['-n', '2']]])("points Django's settings at its service, with %j", async ([flags]) => {
      const [settings] = await codeBlocks('testing.md', 'toml');
      const path = await project('django', { 'pyproject.toml': settings, ...DJANGO_APPLICATION });
      expect(await run(path, [...withPlugins, '--ds', 'settings', ...flags], env)).toMatch(/\b\d+ passed in/);
    });

    test.for(PROJECTS)(
      'a project with %s reaches the service, or fails with the cause',
      async ([name, files, flags, expected]) => {
        let connections = 0;
        const real = createServer((socket) => (connections++, socket.destroy())).listen(0, '127.0.0.1');
        onTestFinished(() => void real.close());
        await once(real, 'listening');
        const url = `http://127.0.0.1:${(real.address() as AddressInfo).port}`;
        const shell = { ...env, HOLDFAST_URL: url, HOLDFAST_CA: undefined, HOLDFAST_CLUSTER_ID: undefined };
        const usual = { 'pyproject.toml': OPTION, '.env': DOTENV + url, 'app.py': APP, 'test_a.py': TEST };
        const path = await project(name, { ...usual, ...files });
        const running = run(path, [...withPlugins, ...flags.split(' ').filter(Boolean)], shell);
        await (expected === PASSES
          ? expect(running).resolves.toMatch(PASSES)
          : expect(running).rejects.toThrow(expected));
        expect(connections).toBe(0);
      },
    );
  });
});

describe.skipIf(goMissing)('Go', () => {
  test('its own tests pass', () => run(GO_CLIENT, ['go', 'test', '-count=1', './holdfasttest']));

  test('a module of its own runs the example', async () => {
    const [[example], [install]] = [await codeBlocks('testing.md', 'go'), await codeBlocks('go.md', 'sh')];
    const module = await project('orders', { 'orders_test.go': `package orders\n${example}` });
    const script = `go mod init orders\n${install}go test -count=1 -v`;
    const output = await run(module, ['sh', '-ec', script], { ...PROGRAM, CHECKOUT: ROOT });
    expect(output).toContain('--- PASS: TestLoss');
  });
});

test.skipIf(javaMissing)('Java: its own tests and the examples pass', async () => {
  await copyJavaSources(folder);
  const imports = JAVA_IMPORTS.map((name) => `import ${name}.*;`).join('');
  await project('clients/java/holdfast-junit/src/test/java/guide', {
    'OrdersTest.java': `package guide; ${imports} ${(await codeBlocks('testing.md', 'java')).join('')} ${SPRING_APPLICATION}`,
  });
  const tests = ['-Dtest=dev/holdfast/junit/*Test,guide/*', '-Dsurefire.failIfNoSpecifiedTests=false'];
  const report = await run(
    folder,
    ['mvn', ...MAVEN_FLAGS, '-pl', 'holdfast-junit', '-am', ...tests, 'test'],
    {
      ...PROGRAM,
      ...REAL_SERVER,
      MAVEN_OPTS: '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC',
    },
  );
  expect(report).toContain('guide.CheckoutTest');
  expect(report).toMatch(/Tests run: [1-9]\d*, Failures: 0, Errors: 0, Skipped: 0$/m);
});
