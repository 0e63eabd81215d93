import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import type { Issuer } from '../../../src/platform/config/access/issuers.ts';
import { readKeysFile } from '../../../src/platform/config/access/keys.ts';
import { rejection as messageOf } from './rejection.ts';
import { useFolder } from '../../folder.ts';

const folder = useFolder();
const file = join(folder, 'keys.yaml');
const KEY = generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ format: 'jwk' });
const PUBLIC = { keys: [{ ...KEY, kid: 'ü' }] };
const GOOD = {
  issuer: 'https://id.example.com',
  audience: 'holdfast',
  jwks: 'https://id.example.com/jwks',
  rules: [{ rights: ['lock'] }],
};

beforeAll(() => {
  writeFileSync(
    join(folder, 'jwks.json'),
    `\ufeff${JSON.stringify(PUBLIC, undefined, 2).replaceAll('\n', '\r\n')}`,
  );
  writeFileSync(join(folder, 'secret.json'), '{"keys":[{"kty":"oct","k":"AAAA"}]}');
  writeFileSync(join(folder, 'private.json'), '{"keys":[{"kty":"RSA","n":"AQAB","e":"AQAB","d":"AQAB"}]}');
  writeFileSync(join(folder, 'key.json'), '{"kty":"RSA"}');
  writeFileSync(join(folder, 'typo.json'), JSON.stringify({ keys: [{ ...KEY, kty: 'ec' }, { kty: 'new' }] }));
});

function read(...issuers: readonly object[]): readonly Issuer[] {
  writeFileSync(file, JSON.stringify({ keys: [], issuers }));
  return readKeysFile(file).issuers;
}

function rejection(...issuers: readonly object[]): string {
  return messageOf(() => read(...issuers)).replaceAll(`${folder}/`, '');
}

describe('issuers in the keys file', () => {
  test('need only a few settings', () => {
    const [issuer] = read(GOOD);
    expect(issuer).toMatchObject({
      audience: ['holdfast'],
      jwks: new URL('https://id.example.com/jwks'),
      leewayMs: 30_000,
      principal: '${sub}',
      rules: [{ claims: {}, namespace: 'default', rights: ['lock'] }],
    });
    expect(issuer.algorithms).toContain('ES256');
    expect(issuer.algorithms.some((name) => name.startsWith('HS') || name === 'none')).toBe(false);
  });

  test('may have their keys in a file beside it', () => {
    expect(read({ ...GOOD, jwks: 'jwks.json' })[0].jwks).toEqual(PUBLIC);
    writeFileSync(join(folder, 'more.json'), JSON.stringify({ keys: [{ kty: 'new' }, ...PUBLIC.keys] }));
    expect(read({ ...GOOD, jwks: 'more.json' })[0].jwks).toEqual(PUBLIC);
    expect(read({ ...GOOD, jwks: 'http://127.0.0.1:8080/jwks' })[0].jwks).toBeInstanceOf(URL);
  });

  test.each<[object, string]>([
    [{ jwks: 'http://id.example.com/jwks' }, 'http:// only for loopback addresses'],
    [
      { jwks: 'https://u:p@id.example.com/jwks' },
      'keys.yaml: issuers[0].jwks is "https://***@id.example.com/jwks"',
    ],
    [{ jwks: 'ftp://id.example.com' }, 'allowed: an https:// address of a JWKS, or the path of a JWKS file'],
    [{ jwks: 'none.json' }, 'none.json: the JWKS file cannot be read: ENOENT'],
    [{ jwks: 'key.json' }, 'key.json: the JWKS file has no list "keys" of JSON Web Keys'],
    [{ jwks: 'typo.json' }, 'typo.json: the JWKS file has no public key that can be used'],
    [{ jwks: 'secret.json' }, 'secret.json: the JWKS file has secret keys; allowed: public keys'],
    [{ jwks: 'private.json' }, 'private.json: the JWKS file has secret keys; allowed: public keys'],
    [{ algorithms: ['none'] }, 'issuers[0].algorithms[0] is "none"; allowed: a list of one or more of RS256'],
    [{ algorithms: ['HS256'] }, 'issuers[0].algorithms[0] is "HS256"'],
    [{ rules: [] }, 'issuers[0].rules is []; allowed: a list of 1–256 rules'],
    [
      { rules: [{ rights: ['all'] }] },
      'issuers[0].rules[0].rights[0] is "all"; allowed: a list of one or more of',
    ],
    [{ rules: [{ rights: ['lock'], claims: { a: [1] } }] }, 'issuers[0].rules[0].claims.a is [1]'],
    [
      { rules: [{ rights: ['lock'], prefixes: ['a/', 'team-${team}'] }] },
      'prefixes[1] is "team-${team}"; allowed: a prefix with a separator',
    ],
    [{ audience: [] }, 'issuers[0].audience is []; allowed: the aud claim of the tokens'],
    [{ leewayMs: 300_001 }, 'issuers[0].leewayMs is 300001; allowed: an integer 0–300000'],
  ])('%j is rejected', (change, message) => {
    expect(rejection({ ...GOOD, ...change })).toContain(message);
  });

  test('do not share their principals by default', () => {
    const other = { ...GOOD, issuer: 'https://other.example.com' };
    expect(rejection(GOOD, other)).toContain('issuers[1].principal is missing');
    expect(read(GOOD, { ...other, principal: 'other:${sub}' })).toHaveLength(2);
  });

  test('must not be listed twice', () => {
    expect(rejection(GOOD, GOOD)).toContain(
      'issuers[1].issuer is "https://id.example.com"; allowed: an issuer that',
    );
  });
});
