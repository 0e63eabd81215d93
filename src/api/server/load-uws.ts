/**
 * Loads uWebSockets.js. Its native part is built for certain versions of Node and of the
 * C library. These builds are tried in order:
 *
 *   1. an official release that the user has installed, here or in a project above
 *   2. the package uwebsockets-node20: for Node 20, with glibc 2.34 or newer on Linux
 *   3. the package uWebSockets.js: for Node 20, 22 and 24; from Node 22 on it needs glibc 2.38
 *
 * The Node 20 build in the third package rejects a request line that arrives in two TCP segments, which
 * happens to lines of more than 1,448 bytes.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type * as UwsModule from 'uWebSockets.js';
import { UnsupportedSystem } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';

export type Uws = typeof UwsModule;

const require = createRequire(import.meta.url);
const { platform, arch, versions, version } = process;
const PACKAGE = 'uWebSockets.js';
/** Version of Node 20's interface for native modules. */
const NODE_20_MODULES = '115';
const ADVICE =
  'it needs Node 20, or Node 22 or 24 with glibc 2.38 or newer (Debian 13, Ubuntu 24.04); ' +
  'for Node 26 also run: npm install uNetworking/uWebSockets.js#v20.67.0';

/** @throws UnsupportedSystem when no build loads */
export function loadUws(): Uws {
  // Read by uWS when it is loaded. The build for Node 20 ignores it: there the limit is 4 KiB.
  process.env['UWS_HTTP_MAX_HEADERS_SIZE'] ??= String(LIMITS.headerBytesMax);
  // Load the binary directly, because the package's entry point would fall back to a slow JavaScript version.
  const node20 = `uwebsockets-node20/binaries/uws_${platform}_${arch}_${NODE_20_MODULES}.node`;
  const builds = [...officialReleases(), ...(versions.modules === NODE_20_MODULES ? [node20] : []), PACKAGE];
  let cause: unknown;
  for (const build of builds) {
    try {
      return require(build) as Uws;
    } catch (error) {
      cause ??= error;
    }
  }
  const system = [platform, arch, ...(platform === 'linux' ? [cLibrary()] : [])].join(', ');
  throw new UnsupportedSystem(`${PACKAGE} does not load on Node ${version} (${system}): ${ADVICE}`, {
    cause,
  });
}

/**
 * Returns the folders of official releases. Holdfast's own dependency has the same folder name,
 * and hides a release that is installed further up, but its manifest has another name.
 */
function officialReleases(): string[] {
  const folders = (require.resolve.paths(PACKAGE) ?? []).map((modules) => join(modules, PACKAGE));
  return folders.filter((folder) => packageName(folder) === PACKAGE);
}

function packageName(folder: string): string | undefined {
  try {
    return (JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { name?: string }).name;
  } catch {
    return undefined;
  }
}

function cLibrary(): string {
  const { header } = process.report.getReport() as unknown as { header: { glibcVersionRuntime?: string } };
  return header.glibcVersionRuntime === undefined ? 'no glibc' : `glibc ${header.glibcVersionRuntime}`;
}
