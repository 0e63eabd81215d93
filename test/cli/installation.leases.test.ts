/** Tests the command in copies of the package that are unbuilt, or in a folder with an unusual name. */
import { spawnSync } from 'node:child_process';
import { cpSync, readdirSync, renameSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { HttpClient } from '../e2e/http.ts';
import { useFolder } from '../folder.ts';
import { ROOT, startHoldfast } from '../../harness/servers/holdfast.ts';

const folder = useFolder();
const NAMES_TARBALL = /not built.*holdfast-VERSION\.tgz.*npm run pack:server/;

function copy(name: string, paths: readonly string[]): string {
  const root = join(folder, name);
  for (const path of paths) cpSync(join(ROOT, path), join(root, path), { recursive: true });
  return root;
}

it('grants locks below folders whose names are special in a URL', async () => {
  // Node resolves links, so the packages that locate their own files must be copies.
  const copied = ['lmdb', 'piscina'];
  let root = copy('copy', ['package.json', 'dist', ...copied.map((name) => `node_modules/${name}`)]);
  for (const name of readdirSync(join(ROOT, 'node_modules')).filter((one) => !copied.includes(one)))
    symlinkSync(join(ROOT, 'node_modules', name), join(root, 'node_modules', name));
  for (const name of ['feature%2Fx', 'C#', 'why?']) {
    renameSync(root, join(folder, name));
    root = join(folder, name);
    const server = await startHoldfast({ folder: root, program: root, args: ['--audit', 'audit'] });
    const { status } = await new HttpClient(server.url).acquire(name);
    expect([status, (await server.stop()).code]).toEqual([201, 0]);
  }
});

it('says that it is not built, and names the tarball', () => {
  const root = copy('unbuilt', ['package.json', 'dist/cli/main.js']);
  const { status, stderr } = spawnSync(join(root, 'dist/cli/main.js'), ['serve'], { encoding: 'utf8' });
  expect([status, stderr]).toEqual([69, expect.stringMatching(NAMES_TARBALL)]);
});

it('names the version of Node that it needs', () => {
  const older = 'data:text/javascript,Object.defineProperty(process.versions, "node", { value: "24.1.0" })';
  const args = ['--import', older, join(ROOT, 'dist/cli/main.js'), '--version'];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  expect([status, stderr]).toEqual([69, expect.stringMatching(/needs Node 26 or newer.* is 24\.1\.0/)]);
});

it('fails the install of a dependency that cannot be built, but not npm ci --omit=dev in a checkout', () => {
  const prepare = (name: string) => {
    const cwd = copy(name, ['package.json', 'tools', 'src/cli/launcher.sh']);
    return spawnSync(process.execPath, ['tools/build.js', '--if-possible'], { cwd, encoding: 'utf8' });
  };
  expect(prepare('node_modules/holdfast')).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(NAMES_TARBALL),
  });
  expect(prepare('checkout').status).toBe(0);
});
