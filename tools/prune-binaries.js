/**
 * The uWebSockets.js package for Node 20 has 21 binaries, for three versions of Node and six platforms. Holdfast
 * loads one (src/api/transports/listeners/load-uws.ts), so this deletes the other 104 MiB after `npm ci` in a
 * checkout or in the unpacked server. After `npm ci --ignore-scripts`, run it yourself.
 *
 * It deletes only files that no other project can be using. So it does nothing where Holdfast is a dependency,
 * and follows no link, which may lead into a package manager's shared store.
 */
import { existsSync, readdirSync, realpathSync, rmSync } from 'node:fs';
import { join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = realpathSync(fileURLToPath(new URL('..', import.meta.url)));
const { env, platform, arch } = process;
/** `npm install --os=… --cpu=…` installs for another platform. */
const kept = [
  [platform, arch],
  [env['npm_config_os'] || platform, env['npm_config_cpu'] || arch],
].map(([os, cpu]) => join('binaries', `uws_${os}_${cpu}_115.node`));

const isDependency = root.split(sep).includes('node_modules');
for (const name of isDependency ? [] : ['binaries', 'dist']) {
  const folder = join(root, 'node_modules', 'uwebsockets-node20', name);
  try {
    if (!existsSync(folder) || realpathSync(folder) !== folder) continue;
    for (const file of readdirSync(folder))
      if (/^uws_\w+\.node$/.test(file) && !kept.includes(join(name, file))) rmSync(join(folder, file));
  } catch (error) {
    // The installation works with them too.
    console.error(`holdfast: the unused binaries in ${folder} could not be deleted: ${String(error)}`);
  }
}
