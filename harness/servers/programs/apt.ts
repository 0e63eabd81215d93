/** Installs packages on the system. Only tests and benchmarks may do that, so this is not in src/. */
import { aptGet } from '../../../src/cli/dev/programs/apt.ts';
import { works } from '../../../src/cli/dev/programs/provide.ts';

export async function aptInstall(...packages: string[]): Promise<void> {
  await aptGet(['update']);
  await aptGet(['install', '-y', '--no-install-recommends', ...packages]);
}

/** Installs Java and Maven if they are missing, but only in CI. */
export async function installJavaInCi(): Promise<void> {
  if (process.env['CI'] === 'true' && !(await works('mvn', ['-v']))) {
    await aptInstall('default-jre-headless', 'maven');
  }
}
