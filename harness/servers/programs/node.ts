/** Other versions of Node, from their npm packages. */
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { mustRun } from '../../../src/cli/dev/programs/provide.ts';
import { provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { cached } from '../../../src/cli/dev/programs/sources.ts';

const SYSTEM = `${process.platform}-${process.arch}`;

/** Returns the path of `node`. The first call for a major version downloads its latest release. */
export async function provideNode(major: number): Promise<string> {
  const source = cached(`node-${major}`, 'downloading it with npm', async (work) => {
    await unpack(`node-${SYSTEM}@${major}`, join(work, 'node'), 'package/bin/node');
    return 'node';
  });
  const { path } = await provide({ title: `Node ${major}`, sources: [source] });
  return join(path, 'bin', 'node');
}

/** Returns the path of the running Node's licence. Many installations of Node lack that file. */
export async function provideNodeLicense(): Promise<string> {
  const { node } = process.versions;
  const source = cached(`node-${node}-license`, 'downloading it with npm', async (work) => {
    await unpack(`node-${SYSTEM}@${node}`, work, 'package/LICENSE');
    return 'LICENSE';
  });
  return (await provide({ title: `the licence of Node ${node}`, sources: [source] })).path;
}

/** Downloads an npm package, and unpacks `member` of its tarball into `folder`. */
async function unpack(spec: string, folder: string, member: string): Promise<void> {
  await mkdir(folder, { recursive: true });
  await mustRun('npm', ['pack', '--silent', spec], folder);
  const [tarball] = await readdir(folder);
  await mustRun('tar', ['-xzf', tarball, '--strip-components=1', member], folder);
  await rm(join(folder, tarball));
}
