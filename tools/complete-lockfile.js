/**
 * Adds optional packages to package-lock.json that `npm install` left out
 * because its registry does not have them, mostly native builds for other
 * systems. `npm ci` rejects a lockfile without them, on every system. They have
 * no integrity hash, because they were never downloaded. npm only downloads
 * those for the system that it runs on.
 *
 * It also records the version of Node that each build of uWebSockets.js is for,
 * because npm skips an optional package whose `engines` don't match.
 *
 *   npm install … ; node tools/complete-lockfile.js
 */
import { readFileSync, writeFileSync } from 'node:fs';

const SYSTEMS = [
  'darwin',
  'linux',
  'win32',
  'android',
  'freebsd',
  'openbsd',
  'netbsd',
  'sunos',
  'aix',
  'openharmony',
];
const PROCESSORS = {
  x64: 'x64',
  arm64: 'arm64',
  arm: 'arm',
  ia32: 'ia32',
  ppc64: 'ppc64',
  ppc64le: 'ppc64',
  s390x: 's390x',
  riscv64: 'riscv64',
  loong64: 'loong64',
  mips64el: 'mips64el',
  wasm32: 'wasm32',
};

/** Derives the supported system and processor from the name of a package. */
function platformOf(name) {
  const words = name.split('/').at(-1).split('-');
  const os = words.find((word) => SYSTEMS.includes(word));
  const cpu = words
    .map((word) => (word.startsWith('arm-') || word === 'armv7' ? 'arm' : PROCESSORS[word]))
    .find(Boolean);
  // No machine has an unknown processor, so the package is never downloaded.
  const facts = { cpu: [cpu ?? 'unknown'], ...(os && { os: [os] }) };
  if (words.some((word) => word.startsWith('musl'))) facts.libc = ['musl'];
  if (words.some((word) => word.startsWith('gnu'))) facts.libc = ['glibc'];
  return facts;
}

const path = 'package-lock.json';
const lock = JSON.parse(readFileSync(path, 'utf8'));
const packages = lock.packages;
let added = 0;
for (const [location, facts] of Object.entries(packages)) {
  for (const [name, version] of Object.entries(facts.optionalDependencies ?? {})) {
    if (packages[`${location}/node_modules/${name}`] ?? packages[`node_modules/${name}`]) continue;
    if (!/^\d+\.\d+\.\d+[-.\w]*$/.test(version)) {
      console.error(
        `${location}: ${name}@${version} is missing, and skipped because its version is not exact`,
      );
      continue;
    }
    packages[`node_modules/${name}`] = {
      version,
      ...platformOf(name),
      ...(facts.dev && { dev: true }),
      optional: true,
    };
    added++;
  }
}
for (const [location, facts] of Object.entries(packages)) {
  const [, major] = /\/@uwsjs\/\w+-\w+-(\d+)$/.exec(location) ?? [];
  if (major !== undefined) facts.engines ??= { node: `${major}.x` };
}
lock.packages = Object.fromEntries(Object.entries(packages).sort(([a], [b]) => (a < b ? -1 : 1)));
writeFileSync(path, `${JSON.stringify(lock, null, 2)}\n`);
console.log(`${added} optional packages added to ${path}`);
