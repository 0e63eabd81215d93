/**
 * The uWebSockets.js package for Node 20 has 21 binaries, for three versions of Node and six platforms. Holdfast
 * loads one (src/api/transports/listeners/load-uws.ts), so this deletes the other 104 MiB after an install. It runs
 * on the machine that installs, never on the one that packs, so a tarball works on every platform.
 */
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

const PACKAGE = 'uwebsockets-node20';
const root = fileURLToPath(new URL('..', import.meta.url));
const { env, platform, arch } = process;
/** `npm install --os=… --cpu=…` installs for another platform. */
const kept = [
  [platform, arch],
  [env['npm_config_os'] || platform, env['npm_config_cpu'] || arch],
].map(([os, cpu]) => join('binaries', `uws_${os}_${cpu}_115.node`));

// As a dependency, Holdfast has the package beside it. Other folders on the search path belong to other projects.
const folder = (createRequire(import.meta.url).resolve.paths(PACKAGE) ?? [])
  .filter((modules) => modules === join(root, 'node_modules') || root.startsWith(modules + sep))
  .map((modules) => join(modules, PACKAGE))
  .find((path) => existsSync(path));

try {
  if (folder !== undefined)
    for (const file of readdirSync(folder, { recursive: true, encoding: 'utf8' }))
      if (/^(binaries|dist)[/\\]uws_\w+\.node$/.test(file) && !kept.includes(file))
        rmSync(join(folder, file));
} catch (error) {
  // The installation works with them too.
  console.error(`holdfast: the unused binaries in ${folder} could not be deleted: ${String(error)}`);
}
