/** The versions of the tests' tools. They stand in the manifests of versions/, where each ecosystem can check their age. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** For each manifest: what stands between a tool's name and its version. */
const MANIFESTS = {
  'package.json': String.raw`": "(?:npm:[\w-]+@)?`,
  'requirements.txt': '==',
  'environment.yml': '==',
  'go.mod': ' v',
  'pom.xml': String.raw`</artifactId>\s*<version>`,
};

/** @throws Error: the manifest lacks the tool */
export function pinned(manifest: keyof typeof MANIFESTS, name: string): string {
  const text = readFileSync(join(import.meta.dirname, 'versions', manifest), 'utf8');
  const entry = new RegExp(String.raw`(?<![^\s">])${RegExp.escape(name)}${MANIFESTS[manifest]}([\d.]+)`);
  const version = entry.exec(text)?.[1];
  if (version === undefined) throw new Error(`versions/${manifest} has no version of ${name}`);
  return version;
}

/** Returns what pip must install for a package, which may have extras, as in `redis[hiredis]`. */
export function requirementOf(name: string): string {
  return `${name}==${pinned('requirements.txt', name.split('[')[0])}`;
}
