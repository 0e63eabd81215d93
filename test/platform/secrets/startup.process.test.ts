/** Secrets that are replaced while a starting process still parses the old ones. */
import { generateKeyPairSync } from 'node:crypto';
import type * as Fs from 'node:fs';
import { writeFileSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ServerSecrets } from '../../../src/api/wiring/reload.ts';
import { createAuthority } from '../../../src/cli/dev/local-authority.ts';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { readSettings } from '../../../src/platform/config/settings.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';

/** The next content of files, by path. Each is renamed into place once the old file has been opened. */
const replacements = vi.hoisted(() => new Map<string, string>());

vi.mock('node:fs', async (original) => {
  const fs = await original<typeof Fs>();
  const openSync = (path: string, flags: string): number => {
    const file = fs.openSync(path, flags);
    if (replacements.has(path)) {
      fs.writeFileSync(`${path}.new`, replacements.get(path)!);
      fs.renameSync(`${path}.new`, path);
      replacements.delete(path);
    }
    return file;
  };
  return { ...fs, openSync };
});

type Files = Record<string, string>;

/** Each file is named after its flag, except for the JWKS. */
async function start(files: Files, replaced: Files = {}) {
  const { path, remove } = await temporaryFolder();
  onTestFinished(remove);
  for (const [name, text] of Object.entries(files)) writeFileSync(`${path}/${name}`, text);
  const flags = Object.keys(files).filter((name) => name !== 'jwks');
  const settings = readSettings(Object.fromEntries(flags.map((name) => [name, `${path}/${name}`])), {});
  for (const [name, text] of Object.entries(replaced)) replacements.set(`${path}/${name}`, text);
  const log = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn(), fatal: vi.fn() };
  const secrets = new ServerSecrets(settings, log);
  expect(replacements.size).toBe(0);
  const users = { replaceCallers: vi.fn(), replaceCertificate: vi.fn() };
  await secrets.watch({ front: users as never, listener: users as never, shards: () => [] });
  await secrets.watcher.poll();
  secrets.watcher.stop();
  expect(log.error).not.toHaveBeenCalled();
  return users;
}

const keys = [makeKey(), makeKey()].map(({ id, hash }) => ({ id, hash, principal: 'a', rights: ['read'] }));

it('drops a key that was revoked', async () => {
  const { replaceCallers } = await start(
    { keys: JSON.stringify({ keys }) },
    { keys: JSON.stringify({ keys: [keys[0]] }) },
  );
  expect(replaceCallers.mock.calls).toMatchObject([[{ keys: [{ id: keys[0].id }] }]]);
});

it('loads the new JWKS', async () => {
  const [old, renewed] = [1, 2].map(() => ({
    keys: [generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ format: 'jwk' })],
  }));
  const issuers = [{ issuer: 'test', audience: 'holdfast', jwks: 'jwks', rules: [{ rights: ['read'] }] }];
  const { replaceCallers } = await start(
    { keys: JSON.stringify({ keys, issuers }), jwks: JSON.stringify(old) },
    { jwks: JSON.stringify(renewed) },
  );
  expect(replaceCallers.mock.calls).toMatchObject([[{ issuers: [{ jwks: renewed }] }]]);
});

it('loads the new certificate', async () => {
  const now = Date.now();
  const authority = await createAuthority(now);
  const [old, renewed] = await Promise.all([1, 2].map(() => authority.issue(now - 60_000, now + 86_400_000)));
  const { replaceCertificate } = await start(
    { 'tls-cert': old.cert, 'tls-key': old.key },
    { 'tls-cert': renewed.cert, 'tls-key': renewed.key },
  );
  expect(replaceCertificate.mock.calls).toMatchObject([
    [{ chain: expect.stringContaining(renewed.cert.trim()) }],
  ]);
});

it('does not parse an unchanged keys file again', async () => {
  const { replaceCallers } = await start({ keys: JSON.stringify({ keys }) });
  expect(replaceCallers).not.toHaveBeenCalled();
});
