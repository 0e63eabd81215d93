/**
 * Provides Kafka as a folder of Java libraries. The first of these is used:
 *
 *   HOLDFAST_KAFKA_SERVER (a folder with kafka_2.13-….jar) ─► cache ─► Maven ─► error
 *
 * The cache is outside the source tree: `$XDG_CACHE_HOME/holdfast/kafka-<version>`.
 */
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { cacheFolder, command, oneAtATime, sayOnStderr, works, type Say } from './provide.ts';

const VERSION = '4.1.1';

const POM = `<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>holdfast</groupId><artifactId>kafka</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>${VERSION}</version></dependency>
  </dependencies>
</project>`;

/** Finds Kafka, or downloads its libraries (43 MB). `path` is their folder. */
export async function provideKafka(say: Say = sayOnStderr): Promise<{ path: string; version: string }> {
  const named = process.env['HOLDFAST_KAFKA_SERVER'] ?? '';
  const path = cacheFolder(`kafka-${VERSION}`);
  await requireTools(named !== '' || existsSync(path));
  if (named !== '') return { path: named, version: await versionIn(named) };
  await mkdir(dirname(path), { recursive: true });
  return oneAtATime(`${path}.lock`, `downloading Kafka ${VERSION}`, say, async () => {
    if (!existsSync(path)) await download(path, say);
    return { path, version: VERSION };
  });
}

/** Kafka runs on Java, and Maven fetches it. Only CI installs them. */
async function requireTools(isThere: boolean): Promise<void> {
  const hasTools = async (): Promise<boolean> =>
    (await works('java', ['-version'])) && (isThere || (await works('mvn', ['-v'])));
  if (await hasTools()) return;
  if (process.env['CI'] === 'true') {
    await command('apt-get', ['update']);
    await command('apt-get', ['install', '-y', '--no-install-recommends', 'default-jre-headless', 'maven']);
    if (await hasTools()) return;
  }
  throw new Error('Kafka needs the commands java and mvn: install default-jre-headless and maven');
}

async function versionIn(folder: string): Promise<string> {
  const names = await readdir(folder).catch(() => []);
  const version = names.map((name) => /^kafka_2\.13-(.*)\.jar$/.exec(name)?.[1]).find(Boolean);
  if (version === undefined)
    throw new Error(`HOLDFAST_KAFKA_SERVER names ${folder}, which has no kafka_2.13-….jar`);
  return version;
}

async function download(path: string, say: Say): Promise<void> {
  say(`downloading Kafka ${VERSION} with Maven, once; it is kept in ${path}`);
  const folder = await mkdtemp(`${path}.`);
  try {
    await writeFile(join(folder, 'pom.xml'), POM);
    const failed = await command(
      'mvn',
      ['-q', 'dependency:copy-dependencies', '-DoutputDirectory=lib'],
      folder,
    );
    if (failed !== undefined) throw new Error(`Kafka could not be downloaded with Maven: ${failed}`);
    await rename(join(folder, 'lib'), path);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
