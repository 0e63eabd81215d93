/** The names that the latest release documents still exist: commands, flags, routes, fields, codes and metrics. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type HoldfastServer, ROOT, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { holdfastOf, LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { useFolder } from '../../folder.ts';
import { releaseMissing } from '../../servers/missing/release.ts';

/** The beginnings of names that this version has removed on purpose. Each needs an upgrade step in the changelog. */
const REMOVED: readonly string[] = [];

interface Version {
  readonly program: string;
  readonly server: HoldfastServer;
}

/** Lists each route, and the parameters, fields and values below it and below each schema. */
function namesIn(node: unknown, path: string): string[] {
  if (typeof node !== 'object' || node === null) return [];
  return Object.entries(node).flatMap(([key, value]) => {
    if (key === 'enum' || key === 'x-extensible-enum')
      return (value as unknown[]).map((one) => `${path} = ${String(one)}`);
    if (key === 'parameters' && Array.isArray(value)) return value.map(({ name }) => `${path} ?${name}`);
    if (key !== 'properties') return namesIn(value, path);
    return Object.entries(value).flatMap(([name, of]) => [
      `${path}.${name}`,
      ...namesIn(of, `${path}.${name}`),
    ]);
  });
}

async function apiOf({ server }: Version): Promise<string[]> {
  const { paths, components } = (await (await fetch(`${server.url}/openapi.json`)).json()) as any;
  const routes = Object.entries<object>(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, route]) => [`${method} ${path}`, route] as const),
  );
  return [...routes, ...Object.entries(components.schemas)].flatMap(([name, of]) => [
    name,
    ...namesIn(of, name),
  ]);
}

/** The completion script has every command with its flags. */
async function commandsOf({ program }: Version): Promise<string[]> {
  const script = await holdfastOf(program, ['completion', 'bash'], program);
  return [...script.matchAll(/'(.*)'\) words='(.*)'/g)].flatMap(([, command, words]) =>
    ['', ...words.split(' ')].map((word) => `holdfast ${command} ${word}`),
  );
}

/** Many metrics exist only with some settings, so this reads the pages, which other tests compare with the code. */
function wordsOf(pattern: RegExp, ...folders: string[]): (version: Version) => string[] {
  return ({ program }) =>
    folders
      .flatMap((folder) => readdirSync(join(program, folder)).map((page) => join(program, folder, page)))
      .flatMap((page) => readFileSync(page, 'utf8').match(pattern) ?? []);
}

describe.skipIf(releaseMissing)('the latest release and this version', () => {
  const folder = useFolder();
  const versions: Version[] = [];
  beforeAll(async () => {
    for (const program of [(await provideRelease(LATEST_RELEASE)).path, ROOT]) {
      const args = ['--workers', '1', '--data', `data-${versions.length}`];
      versions.push({ program, server: await startHoldfast({ folder, program, args }) });
    }
  });
  afterAll(async () => void (await Promise.all(versions.map(({ server }) => server.kill()))));

  it.each([
    ['commands and flags', commandsOf],
    ['routes, parameters, fields and error codes', apiOf],
    ['metrics', wordsOf(/(?<=`)holdfast_\w+(?=[`{])/g, 'docs/operating')],
    ['alerts', wordsOf(/(?<=alert: )\w+/g, 'deploy/prometheus')],
  ])('share the %s of the release', async (_, list) => {
    const [released, current] = await Promise.all(versions.map(async (version) => list(version)));
    expect(released.length).toBeGreaterThan(20);
    expect(
      released.filter(
        (name) => !current.includes(name) && !REMOVED.some((removed) => name.startsWith(removed)),
      ),
    ).toEqual([]);
  });
});
