import { createPrivateKey, generateKeyPairSync, X509Certificate } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { createAuthority } from '../../../src/cli/dev/local-authority.ts';
import { readCertificate } from '../../../src/platform/config/certificate.ts';
import { rejection as messageOf } from './rejection.ts';
import { useFolder } from '../../folder.ts';

const NOW = Date.parse('2026-06-01T12:00:00Z');
const DAY_MS = 86_400_000;

const folder = useFolder();
let authority: string;
let cert: string;
let key: string;
let other: { cert: string; key: string };
let expired: { cert: string; key: string };
let early: { cert: string; key: string };

beforeAll(async () => {
  const made = await createAuthority(NOW);
  authority = made.cert;
  ({ cert, key } = await made.issue());
  other = await made.issue();
  expired = await made.issue(NOW - 90 * DAY_MS, NOW - DAY_MS);
  early = await made.issue(NOW + DAY_MS, NOW + 90 * DAY_MS);
});

function read(certificate: string | Uint8Array, privateKey: string | Uint8Array) {
  const files = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') };
  writeFileSync(files.cert, certificate);
  writeFileSync(files.key, privateKey);
  return readCertificate(files, NOW);
}

function rejection(certificate: string | Uint8Array, privateKey: string | Uint8Array): string {
  return messageOf(() => read(certificate, privateKey)).replaceAll(`${folder}/`, '');
}

const crlf = (text: string): string => text.replaceAll(/\r?\n/g, '\r\n');
const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, 'utf16le');
const withoutEnd = (text: string): string => text.trimEnd();
const subjects = (chain: string): string[] =>
  chain.match(/-----BEGIN[^]+?-----END CERTIFICATE-----/g)!.map((one) => new X509Certificate(one).subject);

describe('readCertificate', () => {
  test('accepts the files as editors and tools save them', () => {
    const plain = read(cert, key);
    expect(plain.expiresAt).toBe(Date.parse(new X509Certificate(cert).validTo));
    expect(Buffer.from(plain.fingerprint).toString('hex')).toBe(
      new X509Certificate(cert).fingerprint256.replaceAll(':', '').toLowerCase(),
    );
    for (const save of [crlf, utf16, withoutEnd, (text: string) => `\ufeff${text}`]) {
      expect(read(save(cert), save(key))).toEqual(plain);
    }
    expect(read(`Bag Attributes\n  localKeyID: 01\nsubject=CN = x\n${cert}`, `Bag\n${key}`)).toEqual(plain);
    expect(read(key + cert, key + cert)).toEqual(plain);
    expect(read(cert.replaceAll('BEGIN C', 'BEGIN X509 C').replaceAll('END C', 'END X509 C'), key)).toEqual(
      plain,
    );
  });

  test('puts a chain in order, and leaves out what does not belong to it', () => {
    const chain = ['CN=localhost', 'CN=Holdfast on this machine'];
    expect(subjects(read(cert + authority, key).chain)).toEqual(chain);
    expect(subjects(read(authority + cert, key).chain)).toEqual(chain);
    expect(subjects(read(other.cert + crlf(authority) + cert, key).chain)).toEqual(chain);
    expect(read(authority + cert, key).fingerprint).toEqual(read(cert, key).fingerprint);
  });

  test('accepts a key in the older format', () => {
    const sec1 = createPrivateKey(key).export({ type: 'sec1', format: 'pem' }) as string;
    expect(sec1).toContain('BEGIN EC PRIVATE KEY');
    expect(read(cert, sec1)).toEqual(read(cert, key));
  });

  test('rejects unusable files, and says why in one line', () => {
    const encrypted = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({
      type: 'pkcs8',
      format: 'pem',
      cipher: 'aes-256-cbc',
      passphrase: 'x',
    }) as string;
    const pem = (pair: { privateKey: { export(o: object): string | Buffer } }): string =>
      pair.privateKey.export({ type: 'pkcs8', format: 'pem' }) as string;
    const small = pem(generateKeyPairSync('rsa', { modulusLength: 1_024 }));
    const rare = pem(generateKeyPairSync('ec', { namedCurve: 'secp256k1' }));
    const table: [string | Uint8Array, string | Uint8Array, string][] = [
      [key, cert, 'cert.pem: this is a private key, not a certificate; are the two files swapped?'],
      [cert, cert, 'key.pem: this is a certificate, not a private key; are the two files swapped?'],
      [cert, other.key, 'key.pem: this is not the key of the certificate in cert.pem'],
      [expired.cert, expired.key, 'cert.pem: the certificate expired on May 31 12:00:00 2026 GMT'],
      [early.cert, early.key, 'cert.pem: the certificate is not valid before Jun  2 12:00:00 2026 GMT'],
      [cert, encrypted, 'key.pem: the private key has a passphrase; save it without one'],
      [
        cert,
        `-----BEGIN RSA PRIVATE KEY-----\r\nProc-Type: 4,ENCRYPTED\r\n`,
        'key.pem: the private key has a',
      ],
      [
        cert,
        small,
        'key.pem: the type of the private key is not supported; allowed: RSA with at least 2048 bits',
      ],
      [cert, rare, 'key.pem: the type of the private key is not supported'],
      [cert, key.replace(/\n.{9}/, '\n'), 'key.pem: the private key is damaged'],
      [cert.replace(/\n.{9}/, '\n'), key, 'cert.pem: certificate 1 of 1 is damaged'],
      ['', key, 'cert.pem: there is no certificate in PEM here'],
      [cert, 'hello', 'key.pem: there is no private key in PEM here'],
      [new X509Certificate(cert).raw, key, 'cert.pem: the certificate is not in PEM, which is text'],
      [Buffer.from(cert, 'utf16le'), key, 'cert.pem: the certificate has a zero byte in line 1'],
    ];
    for (const [certificate, privateKey, message] of table) {
      expect(rejection(certificate, privateKey)).toContain(message);
    }
    const missing = { cert: join(folder, 'none.pem'), key: join(folder, 'key.pem') };
    expect(() => readCertificate(missing, NOW)).toThrow(/none\.pem: the certificate cannot be read: ENOENT/);
  });
});
