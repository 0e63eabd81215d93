/** Builds the files of a release. Each function works in an empty folder, and writes its files to `out`. */
import { createHash } from 'node:crypto';
import { cpSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { copyJavaSources } from '../../harness/servers/programs/java.ts';
import { ARCHIVE } from '../program/archive.ts';
import { PROGRAM_WHEEL } from '../program/wheel.ts';
import { VERSION } from '../server-files.js';
import { maven, run } from './run.ts';

export { VERSION };

export const FILES = {
  program: ARCHIVE,
  programWheel: PROGRAM_WHEEL,
  server: `holdfast-${VERSION}.tgz`,
  client: `holdfast-client-${VERSION}.tgz`,
  wheel: `holdfast-${VERSION}-py3-none-any.whl`,
  parentPom: `holdfast-parent-${VERSION}.pom`,
  // Helm's own name for it is that of the server's tarball.
  chart: `holdfast-chart-${VERSION}.tgz`,
} as const;

const PARENT_POM = readFileSync(join(ROOT, 'clients/java/pom.xml'), 'utf8');
/** One for each module in clients/java. The POM's other modules are tests and benchmarks elsewhere. */
export const JARS = PARENT_POM.match(/(?<=<module>)holdfast-[\w-]+/g)!.map(
  (name) => `${name}-${VERSION}.jar`,
);

export const RELEASED = [...Object.values(FILES), ...JARS];

export async function packServer(folder: string, out: string): Promise<void> {
  await run(folder, process.execPath, join(ROOT, 'tools/pack-server.js'), out);
}

export async function packClient(folder: string, out: string): Promise<void> {
  await run(folder, process.execPath, join(ROOT, 'tools/pack-client.js'), out);
}

export async function packWheel(folder: string, out: string, python: string): Promise<void> {
  await run(folder, python, '-m', 'pip', 'wheel', '--no-deps', '-w', out, join(ROOT, 'clients/python'));
}

export async function packJars(folder: string, out: string): Promise<void> {
  await copyJavaSources(folder);
  const java = join(folder, 'clients/java');
  await maven(java, '-DskipTests', 'package');
  cpSync(join(java, 'pom.xml'), join(out, FILES.parentPom));
  for (const jar of JARS) {
    const module = basename(jar, `-${VERSION}.jar`);
    cpSync(join(java, module, 'target', jar), join(out, jar));
  }
}

export async function packChart(folder: string, out: string, helm: string): Promise<void> {
  await run(folder, helm, 'package', join(ROOT, 'deploy/helm'));
  cpSync(join(folder, `holdfast-${VERSION}.tgz`), join(out, FILES.chart));
}

/** Returns the text that `sha256sum --check` reads. */
export function checksumsOf(out: string): string {
  const lines = RELEASED.map((name) => {
    const hash = createHash('sha256').update(readFileSync(join(out, name)));
    return `${hash.digest('hex')}  ${name}\n`;
  });
  return lines.join('');
}
