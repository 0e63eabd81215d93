/** Minimal Debian systems. Only root can make one. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { mustRun } from '../../../src/cli/dev/programs/provide.ts';
import { provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { cached } from '../../../src/cli/dev/programs/sources.ts';
import { aptInstall } from './apt.ts';

/** Returns the folder with the system's files. @param suite such as bookworm */
export async function provideDebian(suite: string): Promise<string> {
  const source = cached(`debian-${suite}`, 'running debootstrap', async (work) => {
    await aptInstall('debootstrap', 'debian-archive-keyring');
    const query = ['indextargets', '--format', '$(REPO_URI)', 'Label: Debian'];
    const [mirror] = (await promisify(execFile)('apt-get', query)).stdout.split('\n');
    const flags = ['--variant=minbase', '--keyring=/usr/share/keyrings/debian-archive-keyring.gpg'];
    await mustRun('debootstrap', [...flags, suite, 'system', mirror], work);
    return 'system';
  });
  return (await provide({ title: `Debian ${suite}`, sources: [source] })).path;
}
