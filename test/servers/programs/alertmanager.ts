/** Finds an Alertmanager for tests. In CI it installs Debian's, which takes seconds; a build takes a minute. */
import { provideProgram, type ProgramBinary } from '../../../src/cli/dev/observe/programs.ts';
import { command, works } from '../../../src/cli/dev/programs/provide.ts';

const DEBIAN = 'prometheus-alertmanager';

export async function provideAlertmanager(): Promise<ProgramBinary> {
  const isCi = process.env['CI'] === 'true' && process.getuid?.() === 0;
  if (isCi && !(await works(DEBIAN, ['--version']))) {
    await command('apt-get', ['update']);
    await command('apt-get', ['install', '-y', '--no-install-recommends', DEBIAN]);
  }
  return provideProgram('alertmanager');
}
