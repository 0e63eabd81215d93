import { readFileSync, writeFileSync } from 'node:fs';
// oxlint-disable-next-line import/no-unassigned-import -- @peculiar/x509 needs this polyfill
import 'reflect-metadata';
import {
  AuthorityKeyIdentifierExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
} from '@peculiar/x509';
import { expect, it, onTestFinished } from 'vitest';
import { selfSigned } from '../../../harness/servers/self-signed.ts';
import { createAuthority, localTls } from '../../../src/cli/dev/local-authority.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';

function keyIdsOf(pem: string) {
  const certificate = new X509Certificate(pem);
  return {
    subject: certificate.getExtension(SubjectKeyIdentifierExtension)?.keyId,
    authority: certificate.getExtension(AuthorityKeyIdentifierExtension)?.keyId,
  };
}

it('gives certificates the key identifiers that strict verification requires', async () => {
  const authority = await createAuthority(Date.now());
  const { subject } = keyIdsOf(authority.cert);
  expect(subject).toMatch(/^[0-9a-f]{40}$/);
  const issued = keyIdsOf((await authority.issue()).cert);
  expect(issued).toEqual({ subject: expect.stringMatching(/^[0-9a-f]{40}$/), authority: subject });
  expect(issued.subject).not.toBe(subject);
});

it('keeps its files, unless the certificate has no key identifiers', async () => {
  const folder = await temporaryFolder();
  onTestFinished(() => folder.remove());
  const files = await localTls(folder.path, Date.now());
  const read = (): string => readFileSync(files.cert, 'utf8');
  const first = read();
  await localTls(folder.path, Date.now());
  expect(read()).toBe(first);

  const plain = await selfSigned('localhost');
  writeFileSync(files.cert, plain.cert);
  writeFileSync(files.key, plain.key);
  await localTls(folder.path, Date.now());
  expect(keyIdsOf(read()).authority).toBeDefined();
});
