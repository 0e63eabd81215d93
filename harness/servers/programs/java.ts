/** Builds the Java programs of the tests and benchmarks with Maven, outside the source tree. */
import { createHash } from 'node:crypto';
import { cp, readdir, readFile } from 'node:fs/promises';
import { delimiter, dirname, join, relative, sep } from 'node:path';
import { mustRun } from '../../../src/cli/dev/programs/provide.ts';
import { type Binary, printsVersion, provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { installJavaInCi } from './apt.ts';
import { installed, requireJava } from '../../../src/cli/dev/programs/sources.ts';
import { cachedInPlace } from './sources.ts';
import { ROOT } from '../holdfast.ts';

export const JAVA_DRIVER = 'test/conformance/drivers/java';
export const JAVA_PLAYER = `${JAVA_DRIVER}/telemetry`;
export const JAVA_LOAD = 'bench/alternatives/clients/java';
export const MAVEN_FLAGS = ['--batch-mode', '--no-transfer-progress', '-f', 'clients/java', '-Pprograms'];
/** A JVM that starts quickly and uses little CPU time. */
export const QUICK_JAVA = ['java', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:-UsePerfData'];

export async function provideJdk(): Promise<Binary> {
  await installJavaInCi();
  await requireJava('mvn', '-v');
  const probe = printsVersion(/javac (\d[\d.]*)/);
  return provide({ title: 'JDK', probe, minVersion: '25', sources: [installed('javac')] });
}

async function sourceFiles(): Promise<string[]> {
  const reading = ['clients/java', JAVA_DRIVER, JAVA_LOAD].map((folder) =>
    readdir(join(ROOT, folder), { recursive: true, withFileTypes: true }),
  );
  const files = (await Promise.all(reading)).flat().filter((entry) => entry.isFile());
  const paths = files.map((file) => relative(ROOT, join(file.parentPath, file.name)));
  return paths.filter((path) => !path.split(sep).includes('target')).sort();
}

/** Each build has its own copy, so that builds can run at the same time. */
export async function copyJavaSources(to: string): Promise<void> {
  for (const path of await sourceFiles()) await cp(join(ROOT, path), join(to, path));
}

/** Returns the classes in a module's folder `target`, and their dependencies. */
export async function classPathOf(target: string): Promise<string> {
  const dependencies = await readFile(join(target, 'classpath'), 'utf8');
  return [join(target, 'classes'), join(target, 'test-classes'), dependencies].join(delimiter);
}

/** Runs Maven on a copy of the sources, unless it has succeeded on the same ones. Returns the path of `result`. */
async function runMavenOnce(title: string, result: string, ...args: string[]): Promise<string> {
  const hash = createHash('sha256').update(args.join());
  for (const path of await sourceFiles()) hash.update(path).update(await readFile(join(ROOT, path)));
  const version = hash.digest('hex').slice(0, 12);
  const source = cachedInPlace(`java-${version}`, result, 'building it with Maven', async (folder) => {
    await copyJavaSources(folder);
    await mustRun('mvn', [...MAVEN_FLAGS, '--quiet', ...args], folder);
  });
  return (await provide({ title, sources: [{ ...source, version }] })).path;
}

/** Compiles the module, and returns its class path. */
export async function buildJavaProgram(module: string): Promise<string> {
  const result = join(module, 'target/classpath');
  return classPathOf(dirname(await runMavenOnce(module, result, '-pl', `../../${module}`, '-am', 'compile')));
}

/** Checks all modules and their tests with javac's warnings, Error Prone and google-java-format. */
export async function lintJava(): Promise<void> {
  await runMavenOnce('Java sources that pass the linters', '', '-Plint', 'test-compile', 'spotless:check');
}
