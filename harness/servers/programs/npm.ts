/** Tools from npm that check the packages. They bring hundreds of packages, so they live in the cache. */
import { join } from 'node:path';
import { mustRun } from '../../../src/cli/dev/programs/provide.ts';
import { provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { cached } from '../../../src/cli/dev/programs/sources.ts';
import { pinned } from './pinned.ts';

export const NEXT_VERSIONS = ['next-15', 'next'].map((name) => pinned('package.json', name));
export const NEWEST_NPM = pinned('package.json', 'npm');

const atPinned = (name: string): string => `${name}@${pinned('package.json', name)}`;

/** Returns the folder with the commands `rollup` and `vite`. */
export function provideBundlers(): Promise<string> {
  return provideCommands(
    ['rollup', '@rollup/plugin-node-resolve', '@rollup/plugin-commonjs', 'vite'].map(atPinned),
  );
}

/** Returns the folder with the command `next`. */
export function provideNext(version: string): Promise<string> {
  return provideCommands([`next@${version}`, ...['react', 'react-dom'].map(atPinned)]);
}

/** Returns the folder with the commands `jest`, `publint` and `attw`. */
export function provideNpmTools(): Promise<string> {
  return provideCommands(
    ['jest', 'jest-environment-jsdom', 'publint', '@arethetypeswrong/cli'].map(atPinned),
  );
}

/** Returns the folder of the package node-cron. */
export async function provideNodeCron(): Promise<string> {
  return join(await provideCommands([atPinned('node-cron')]), '../node-cron');
}

/** Returns the folder with the commands `npm` and `npx` of this version. */
export function provideNpm(version: string): Promise<string> {
  return provideCommands([`npm@${version}`]);
}

/** Returns the folder with the command `pnpm`. */
export function providePnpm(): Promise<string> {
  return provideCommands([atPinned('pnpm')]);
}

/** Returns the folder with the command `yarn`. */
export function provideYarn(major: 1 | 4): Promise<string> {
  return provideCommands([atPinned(major === 1 ? 'yarn' : '@yarnpkg/cli-dist')]);
}

/** Returns the folder with the command `bun`. It is newer than conda-forge's, which can't install from a local repository. */
export async function provideNewBun(): Promise<string> {
  const name = `@oven/bun-${process.platform}-${process.arch === 'arm64' ? 'aarch64' : process.arch}`;
  return join(await provideCommands([`${name}@${pinned('package.json', 'bun')}`]), '..', name, 'bin');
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
