/** `npm run pack:all` publishes nothing. build/release/ exists afterwards only if every package has worked. */
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { provideJdk } from '../../harness/servers/programs/java.ts';
import { provideVirtualEnvironment } from '../../harness/servers/programs/languages.ts';
import { provideTool } from '../../harness/servers/programs/table.ts';
import { packArchive } from '../program/archive.ts';
import { packProgramWheel } from '../program/wheel.ts';
import {
  checksumsOf,
  FILES,
  packChart,
  packClient,
  packJars,
  packServer,
  packWheel,
  RELEASED,
  VERSION,
} from './pack.ts';
import { run } from './run.ts';
import {
  installServer,
  verifyBuild,
  verifyChart,
  verifyJars,
  verifyNpm,
  verifyProgram,
  verifyProgramWheel,
  verifyWheel,
} from './verify.ts';

const destination = join(ROOT, 'build/release');
const scratch = mkdtempSync(join(tmpdir(), 'holdfast-release-'));
process.once('exit', () => rmSync(scratch, { recursive: true, force: true, maxRetries: 3 }));
for (const signal of ['SIGINT', 'SIGTERM'] as const)
  process.once(signal, () => process.exit(128 + constants.signals[signal]));

/** Announces a step, and returns an empty folder for it. */
function step(title: string): string {
  console.log(title);
  return mkdtempSync(join(scratch, 'step-'));
}

try {
  rmSync(destination, { recursive: true, force: true });
  const out = step(`building ${VERSION}`);
  await run(ROOT, process.execPath, 'tools/sync-version.js', '--check');
  await run(ROOT, process.execPath, 'tools/sync-chart.js', '--check');
  const python = (await provideVirtualEnvironment()).path;
  const helm = (await provideTool('helm')).path;
  await provideJdk();
  await run(ROOT, process.execPath, 'tools/build.js');

  const archive = await packArchive(step('packing the program'), out);
  await packProgramWheel(step('packing the program as a wheel'), archive, out);
  await packServer(step('packing the server'), out);
  await packClient(step('packing the client'), out);
  await packWheel(step('packing the wheel'), out, python);
  await packJars(step('packing the jars'), out);
  await packChart(step('packing the chart'), out, helm);

  const holdfast = await verifyProgram(step('trying the program'), out);
  await verifyProgramWheel(step('trying the program as a wheel'), out, python);
  const server = await installServer(step('trying the server'), out);
  const { url } = server;
  const commit = await verifyBuild(url);
  await verifyNpm(step('trying the server as a dependency'), join(out, FILES.server), 'holdfast/client', url);
  await verifyNpm(step('trying the client'), join(out, FILES.client), 'holdfast-client', url);
  await verifyWheel(step('trying the wheel'), out, python, url);
  await verifyJars(step('trying the jars'), out, url, holdfast);
  await verifyChart(step('rendering the chart'), out, helm);
  await server.stop();

  const checksums = checksumsOf(out);
  writeFileSync(join(out, 'SHA256SUMS'), checksums);
  for (const name of [...RELEASED, 'SHA256SUMS']) cpSync(join(out, name), join(destination, name));
  console.log(`\n${checksums}\nbuild/release/ has ${VERSION}, commit ${commit ?? 'unknown'}`);
  if (commit === undefined || commit.endsWith('-dirty'))
    console.error(
      'warning: these files match no commit; build from a clean checkout before you distribute them',
    );
} catch (error) {
  console.error(`the packages failed: ${(error as Error).message}`);
  // Exiting also ends the server.
  process.exit(1);
}
