/** A real Elasticsearch: the build that its makers publish for integration tests, which lacks most modules. */
import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { mustRun } from '../../../src/cli/dev/programs/provide.ts';
import { provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { cached, requireJava } from '../../../src/cli/dev/programs/sources.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { poll, startServer } from '../../../src/cli/dev/servers/supervisor.ts';
import { installJavaInCi } from './apt.ts';
import { pinned } from './pinned.ts';

const VERSION = pinned('pom.xml', 'elasticsearch');
const ARTIFACT = `org.elasticsearch.distribution.integ-test-zip:elasticsearch:${VERSION}:zip`;
const NOBODY = 65_534;
const START =
  'ES_JAVA_HOME=$(dirname "$(dirname "$(readlink -f "$(command -v java)")")") exec bin/elasticsearch';

/** Returns its folder. @throws Error: it is not available on this machine */
export async function provideElasticsearch(): Promise<string> {
  await installJavaInCi();
  await requireJava('java', '-version');
  const name = `elasticsearch-${VERSION}`;
  const source = cached(name, 'downloading it with Maven', async (work) => {
    await mustRun('mvn', ['-q', 'dependency:unpack', `-Dartifact=${ARTIFACT}`, '-DoutputDirectory=.'], work);
    return name;
  });
  return (await provide({ title: 'Elasticsearch', sources: [source] })).path;
}

/** @param folder must be readable by others, because Elasticsearch does not run as root */
export async function startElasticsearch(
  program: string,
  folder: string,
): Promise<{ url: string; stop(): Promise<void> }> {
  const [port, transportPort] = await freePorts(2);
  const url = `http://127.0.0.1:${port}`;
  const home = join(folder, 'elasticsearch');
  const settings = {
    'network.host': '127.0.0.1',
    'http.port': port,
    'transport.port': transportPort,
    'xpack.security.enabled': false,
    'discovery.type': 'single-node',
    'cluster.routing.allocation.disk.threshold_enabled': false,
  };
  await cp(program, home, { recursive: true });
  await writeFile(join(home, 'config/elasticsearch.yml'), stringify(settings));
  const ids = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined;
  if (ids) await mustRun('chown', ['-R', String(NOBODY), home]);
  const env = {
    PATH: process.env['PATH'],
    TMPDIR: home,
    ES_JAVA_OPTS: '-Xms256m -Xmx256m -XX:TieredStopAtLevel=1',
  };
  const server = await startServer({
    name: 'Elasticsearch',
    log: join(folder, 'elasticsearch.log'),
    prepare: () => ({ command: 'sh', args: ['-c', START], cwd: home, env, ...ids }),
    isReady: async () => (await poll(`${url}/_cluster/health`)).ok,
    readyMs: 300_000,
  });
  return { url, stop: () => server.stop() };
}
