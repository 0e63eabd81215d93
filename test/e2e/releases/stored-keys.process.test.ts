/** Uses the API keys and revocations that released versions left in a shard, a backup, and the record of a restore. */
import { cp, mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { idOfKey } from '../../../src/platform/config/access/keys.ts';
import { startHoldfast } from '../../../harness/servers/holdfast.ts';
import { holdfastOf } from '../../../harness/servers/release.ts';
import { holdfast } from '../../cli/command.ts';
import { useFolder } from '../../folder.ts';
import { HttpClient } from '../http.ts';
import { releasesWith, unpack } from './stored/archives.ts';

const FILE = 'keys.tar.gz';
const EVIDENCE = 'replaced-data.json';
const RESTORE = ['shards', 'restore', 'saved', '--longest-ttl', '1s', '--data'];

/** They protect nothing. Both revocations and the creation of `later` came after the backup. */
type Keys = Record<'admin' | 'revokedInFile' | 'shop' | 'revoked' | 'later', string>;

function start(folder: string, data: string, apiKey: string, program?: string) {
  const args = ['--workers', '1', '--keys', 'keys.yaml', '--data', data];
  return startHoldfast({ folder, args, apiKey, ...(program && { program }) });
}

/** Leaves data/, saved/, keys.yaml and EVIDENCE, and in stored.json the keys and the release's own listing. */
async function make(program: string, folder: string): Promise<void> {
  const settings: Record<string, string> = {};
  const run = async (words: string) => (await holdfastOf(program, words.split(' '), folder, settings)).trim();
  const admin = await run('keys create --principal admin --right admin --right operate');
  const revokedInFile = await run('keys create --principal left');
  const server = await start(folder, 'data', admin, program);
  try {
    Object.assign(settings, { HOLDFAST_URL: server.url, HOLDFAST_API_KEY: admin });
    const grants = '--namespace shop --prefix orders/ --expires 2100-01-01 --comment für-die-Kasse';
    const shop = await run(`keys create --cluster --principal shop ${grants}`);
    const revoked = await run('keys create --cluster --principal leaked');
    await run('shards backup saved');
    const later = await run('keys create --cluster --principal later --right read');
    for (const key of [revoked, revokedInFile]) await run(`keys revoke --cluster ${idOfKey(key)}`);
    const keys: Keys = { admin, revokedInFile, shop, revoked, later };
    const listing = (await new HttpClient(server.url, admin).call('GET', '/v1/keys')).body;
    await writeFile(join(folder, 'stored.json'), JSON.stringify({ keys, listing }));
  } finally {
    await server.kill();
  }
  await cp(join(folder, 'data'), join(folder, 'replaced'), { recursive: true });
  await holdfastOf(program, [...RESTORE, 'replaced'], folder);
  await rename(join(folder, 'replaced', EVIDENCE), join(folder, EVIDENCE));
  await rm(join(folder, 'replaced'), { recursive: true });
}

describe.each(releasesWith(FILE))('the API keys of %s', (release) => {
  const folder = useFolder();
  let keys: Keys;
  let listing: object;
  beforeAll(async () => {
    await unpack({ release, file: FILE }, folder, make);
    ({ keys, listing } = JSON.parse(await readFile(join(folder, 'stored.json'), 'utf8')));
  });

  async function expectServed(data: string): Promise<void> {
    const server = await start(folder, data, keys.admin);
    onTestFinished(() => server.kill());
    const get = (key: string, path = '/v1/caller') => new HttpClient(server.url, key).call('GET', path);
    expect((await get(keys.admin, '/v1/keys')).body).toMatchObject(listing);
    expect((await get(keys.shop)).body).toMatchObject({ namespace: 'shop', prefixes: ['orders/'] });
    expect((await get(keys.later)).body).toMatchObject({ principal: 'later' });
    for (const key of [keys.revoked, keys.revokedInFile]) expect((await get(key)).status).toBe(401);
  }

  it('work and stay revoked after a crash', () => expectServed('data'));

  it("survive a restore of an older backup, by that release's record of the replaced data", async () => {
    await mkdir(join(folder, 'new'));
    await cp(join(folder, EVIDENCE), join(folder, 'new', EVIDENCE));
    const restored = await holdfast([...RESTORE, 'new'], folder);
    expect(restored.code, restored.stderr).toBe(0);
    await expectServed('new');
  });
});
