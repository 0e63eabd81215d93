/** Which keys files count as the same. */
import { expect, test } from 'vitest';
import { digestOf } from '../../../src/platform/config/access/keys-digest.ts';
import { checkKeysFile, makeKey } from '../../../src/platform/config/access/keys.ts';

const entry = (principal: string) => {
  const { id, hash } = makeKey();
  return { id, hash, principal, rights: ['lock', 'read'] };
};
const [A, B] = [entry('a'), entry('b')];
const ISSUER = {
  issuer: 'https://id.example',
  audience: 'holdfast',
  jwks: 'https://id.example/keys',
  rules: [{ rights: ['lock'] }],
};
const FILE = { keys: [A, B], issuers: [ISSUER], limits: [{ principal: 'a', locks: 5 }] };
const digest = (change: object, path = '/etc/keys.yaml'): string =>
  digestOf(checkKeysFile({ ...FILE, ...change }, path));

test('the path, the order and comments make no difference', () => {
  const keys = [B, { ...A, rights: ['read', 'lock'], comment: 'mine', namespace: 'default' }];
  expect(digest({ keys }, '/other/keys.yaml')).toBe(digest({}));
});

test.each<[string, object]>([
  ['a missing key', { keys: [A] }],
  ['another secret', { keys: [A, { ...B, hash: A.hash }] }],
  ['other rights', { keys: [A, { ...B, rights: ['admin'] }] }],
  ['a prefix', { keys: [A, { ...B, prefixes: ['b/'] }] }],
  ['an expiry', { keys: [A, { ...B, expires: '2030-01-01' }] }],
  ["an issuer's keys", { issuers: [{ ...ISSUER, jwks: 'https://id.example/other' }] }],
  ['a limit', { limits: [{ principal: 'a', locks: 6 }] }],
])('%s makes a difference', (_, change) => {
  expect(digest(change)).not.toBe(digest({}));
});
