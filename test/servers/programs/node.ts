/** Other versions of Node, from their npm packages. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { mustRun } from '../../../src/cli/dev/programs/provide.ts';
import { provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { cached } from '../../../src/cli/dev/programs/sources.ts';

/** Returns the path of `node`. The first call for a major version downloads its latest release. */
export async function provideNode(major: number): Promise<string> {
  const name = `node-${process.platform}-${process.arch}@${major}`;
  const source = cached(`node-${major}`, `downloading ${name} with npm`, async (work) => {
    await mustRun('npm', ['pack', '--silent', name], work);
    await mustRun('tar', ['-xzf', ...(await readdir(work)), 'package/bin/node'], work);
    return 'package';
  });
  const { path } = await provide({ title: `Node ${major}`, sources: [source] });
  return join(path, 'bin', 'node');
}
