/** Installs the files in `out` as users do, each in an empty folder, and takes a lock with them. */
import { deepStrictEqual, match, ok } from 'node:assert';
import { spawn } from 'node:child_process';
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { HoldfastServer, ROOT, startHoldfast } from '../../harness/servers/holdfast.ts';
import { requirementOf } from '../../harness/servers/programs/pinned.ts';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { FILES, JARS, VERSION } from './pack.ts';
import { maven, run } from './run.ts';

const NPM_FLAGS = ['--prefer-offline', '--no-audit', '--no-fund'];
/** Each program prints the fencing token of its lock. */
const TOKEN = /^[1-9]\d*$/;

/** Follows docs/operating/deploy.md. Returns the path of the command. */
export async function verifyProgram(folder: string, out: string): Promise<string> {
  await run(folder, 'tar', '-xzf', join(out, FILES.program), '--strip-components', '1');
  await serveAndRun(folder);
  return join(folder, 'bin/holdfast');
}

export async function verifyProgramWheel(folder: string, out: string, python: string): Promise<void> {
  await run(folder, python, '-m', 'venv', '.');
  await run(folder, 'bin/python', '-m', 'pip', 'install', '--no-index', join(out, FILES.programWheel));
  await serveAndRun(folder);
  // The two wheels are all that the tests of a Python project need.
  await run(folder, 'bin/python', '-m', 'pip', 'install', join(out, FILES.wheel), requirementOf('pytest'));
  const test =
    'def test_lock(holdfast_service):\n    assert holdfast_service.client().acquire("a").fencing_token\n';
  writeFileSync(join(folder, 'test_lock.py'), test);
  await run(folder, 'env', '--ignore-environment', 'bin/pytest', 'test_lock.py');
}

/** Only `bin/` is on the PATH, so the program finds no other Node. */
async function serveAndRun(folder: string): Promise<void> {
  const [port] = await freePorts(1);
  const env = { PATH: join(folder, 'bin') };
  const child = spawn('holdfast', ['serve', '--front=uws', `--port=${port}`], { cwd: folder, env });
  killAtExit(child);
  const server = new HoldfastServer(child, port);
  await server.listening();
  await server.serving();
  await verifyBuild(server.url);
  const command = ['run', '--url', server.url, 'program', '--', 'printenv', 'HOLDFAST_FENCING_TOKEN'];
  match(await run(folder, 'bin/holdfast', ...command), TOKEN);
  deepStrictEqual(await server.stop(), { code: 0, signal: null });
}

/** Installs the npm tarball with its lockfile, as on machines that don't use the archive. */
export async function installServer(folder: string, out: string): Promise<HoldfastServer> {
  await run(folder, 'tar', '-xzf', join(out, FILES.server), '--strip-components', '1');
  await run(folder, 'npm', 'ci', '--omit=dev', ...NPM_FLAGS);
  const server = await startHoldfast({ folder, program: folder });
  await run(folder, './dist/cli/main.js', 'run', '--url', server.url, 'command', '--', 'true');
  return server;
}

/** Returns the commit that the server reports. */
export async function verifyBuild(url: string): Promise<string | undefined> {
  const stamp = join(ROOT, 'dist/commit.txt');
  const built = existsSync(stamp) ? readFileSync(stamp, 'utf8').trim() : undefined;
  const response = await fetch(`${url}/v1/cluster`);
  const { version, commit } = ((await response.json()) as { process: Record<string, string> }).process;
  deepStrictEqual({ version, commit }, { version: VERSION, commit: built });
  return commit;
}

export async function verifyNpm(folder: string, tarball: string, entry: string, url: string): Promise<void> {
  writeFileSync(join(folder, 'package.json'), '{"private":true}');
  await run(folder, 'npm', 'install', ...NPM_FLAGS, tarball);
  const program = `import { Holdfast } from '${entry}';
    await new Holdfast({ url: '${url}' }).using('npm', {}, (lock) => console.log(String(lock.fencingToken)));`;
  match(await run(folder, process.execPath, '--input-type=module', '--eval', program), TOKEN);
}

export async function verifyWheel(folder: string, out: string, python: string, url: string): Promise<void> {
  await run(folder, python, '-m', 'venv', '.');
  await run(folder, 'bin/python', '-m', 'pip', 'install', join(out, FILES.wheel));
  const program = `from holdfast import Holdfast\nwith Holdfast("${url}").lock("wheel") as lock: print(lock.fencing_token)`;
  match(await run(folder, 'bin/python', '-I', '-c', program), TOKEN);
}

/** Uses an empty Maven repository, so that no earlier install can stand in for a missing file. */
export async function verifyJars(folder: string, out: string, url: string, holdfast: string): Promise<void> {
  cpSync(join(ROOT, 'tools/release/java'), folder, { recursive: true });
  const flags = [`-Dmaven.repo.local=${join(folder, 'repository')}`, `-Dholdfast.version=${VERSION}`];
  const install = (name: string, ...more: string[]): Promise<string> =>
    maven(folder, ...flags, 'install:install-file', `-Dfile=${join(out, name)}`, ...more);
  await install(FILES.parentPom, `-DpomFile=${join(out, FILES.parentPom)}`);
  for (const jar of JARS) await install(jar);
  await maven(folder, ...flags, 'dependency:copy-dependencies');
  const java = ['java', '-cp', 'target/dependency/*', 'TakeLocks.java', url];
  match(await run(folder, 'env', `HOLDFAST_PROGRAM=${holdfast}`, ...java), TOKEN);
}

/** Only renders the chart, because its pods need a cluster and an image. */
export async function verifyChart(folder: string, out: string, helm: string): Promise<void> {
  const chart = [
    join(out, FILES.chart),
    '--kube-version',
    '1.30.0',
    '--set',
    'tls.enabled=true,etcd.tls.enabled=true',
  ];
  await run(folder, helm, 'lint', '--strict', ...chart);
  const manifests = await run(folder, helm, 'template', ...chart);
  ok(manifests.includes(`/holdfast:${VERSION}\n`), `the chart does not use the image of ${VERSION}`);
}
