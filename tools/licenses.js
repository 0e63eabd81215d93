/** Collects the licences of bundled packages, which must be distributed with their code. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * @param {string} root the folder with node_modules/
 * @param {string} bundle the name of the bundle that contains the packages
 * @param {readonly string[]} packages
 */
export function licensesOf(root, bundle, packages) {
  const texts = packages.map((name) => {
    const folder = join(root, 'node_modules', name);
    const file = readdirSync(folder).find((one) => /^licen[cs]e/i.test(one));
    if (file === undefined) throw new Error(`${name} has no licence file to distribute with its code`);
    return `${bundle} contains ${name}:\n\n${readFileSync(join(folder, file), 'utf8')}`;
  });
  return texts.join('\n\n');
}
