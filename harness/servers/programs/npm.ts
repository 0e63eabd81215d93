/** Tools from npm that check the packages. They bring hundreds of packages, so they live in the cache. */
import { join } from 'node:path';
import { mustRun } from '../../../src/cli/dev/programs/provide.ts';
import { provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { cached } from '../../../src/cli/dev/programs/sources.ts';

const PACKAGES = [
  'jest@30.5.2',
  'jest-environment-jsdom@30.5.2',
  'publint@0.3.25',
  '@arethetypeswrong/cli@0.18.5',
];

const BUNDLERS = [
  'rollup@4.52.5',
  '@rollup/plugin-node-resolve@16.1.0',
  '@rollup/plugin-commonjs@29.1.2',
  'vite@8.4.6',
];
const REACT = ['react@19.3.1', 'react-dom@19.3.1'];
export const NEXT_VERSIONS = ['15.5.31', '16.5.3'];

/** Returns the folder with the commands `rollup` and `vite`. */
export function provideBundlers(): Promise<string> {
  return provideCommands(BUNDLERS);
}

/** Returns the folder with the command `next`. */
export function provideNext(version: string): Promise<string> {
  return provideCommands([`next@${version}`, ...REACT]);
}

/** Returns the folder with the commands `jest`, `publint` and `attw`. */
export function provideNpmTools(): Promise<string> {
  return provideCommands(PACKAGES);
}

/** Returns the folder of the package node-cron. */
export async function provideNodeCron(): Promise<string> {
  return join(await provideCommands(['node-cron@4.6.2']), '../node-cron');
}

/** Returns the folder with the commands `npm` and `npx` of this version. */
export function provideNpm(version: string): Promise<string> {
  return provideCommands([`npm@${version}`]);
}

/** Returns the folder with the command `pnpm`. */
export function providePnpm(): Promise<string> {
  return provideCommands(['pnpm@12.31.0']);
}

/** Returns the folder with the command `yarn`. */
export function provideYarn(major: 1 | 4): Promise<string> {
  return provideCommands([major === 1 ? 'yarn@1.22.22' : '@yarnpkg/cli-dist@4.19.0']);
}

/** Returns the folder with the command `bun`. It is newer than conda-forge's, which can't install from a local repository. */
export async function provideNewBun(): Promise<string> {
  const name = `@oven/bun-${process.platform}-${process.arch === 'arm64' ? 'aarch64' : process.arch}`;
  return join(await provideCommands([`${name}@1.5.0`]), '..', name, 'bin');
}

async function provideCommands(packages: readonly string[]): Promise<string> {
  const folder = `npm-tools-${packages.map((name) => name.split('@').at(-1)).join('-')}`;
  const source = cached(folder, 'installing them with npm', async (work) => {
    const flags = ['--prefix', join(work, 'tools'), '--ignore-scripts', '--no-audit', '--no-fund'];
    await mustRun('npm', ['install', ...flags, ...packages], work);
    return 'tools';
  });
  const { path } = await provide({ title: packages.join(', '), sources: [source] });
  return join(path, 'node_modules', '.bin');
}
