/** Finds the commit that a source tree came from. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** `git archive` replaces this with the hash (see .gitattributes). npm installs from GitHub use such archives. */
const ARCHIVED = '$Format:%H$';
const COMMIT = /^[0-9a-f]{7,64}(-dirty)?$/;
/** What the packages are built from. Other files, such as a user's settings, don't make a build dirty. */
const INPUTS = [
  'clients',
  'deploy',
  'loadtest',
  'src',
  'tools',
  'package.json',
  'package-lock.json',
  'tsconfig*.json',
];

/**
 * @param {string} root
 * @returns {string | undefined} the hash, followed by `-dirty` if there are uncommitted changes
 */
export function commitOf(root) {
  const given = process.env['HOLDFAST_BUILD_COMMIT'];
  if (given) {
    if (!COMMIT.test(given)) throw new Error(`HOLDFAST_BUILD_COMMIT must be a commit hash, not "${given}"`);
    return given;
  }
  // Git would otherwise report the commit of a repository that contains this folder.
  if (!existsSync(join(root, '.git'))) return COMMIT.test(ARCHIVED) ? ARCHIVED : undefined;
  const [head, changes] = [
    ['rev-parse', 'HEAD'],
    ['--no-optional-locks', 'status', '--porcelain', '--', ...INPUTS],
  ].map((args) => spawnSync('git', args, { cwd: root, encoding: 'utf8' }));
  if (head.status !== 0 || changes.status !== 0) return undefined;
  return head.stdout.trim() + (changes.stdout === '' ? '' : '-dirty');
}
