/**
 * Certificates for trying TLS on this machine (`holdfast up --tls`): a certificate authority that only this
 * folder's clients trust, and a certificate for localhost that it has signed.
 *
 *   ca.pem     for clients: curl --cacert, HOLDFAST_CA, NODE_EXTRA_CA_CERTS
 *   cert.pem   for the service, with its key in cert.pem.key, where HAProxy looks for it
 *
 * The authority's key is discarded, so nobody can issue another certificate that these clients would trust.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
// oxlint-disable-next-line import/no-unassigned-import -- @peculiar/x509 needs this polyfill
import 'reflect-metadata';
import * as x509 from '@peculiar/x509';
import { readCertificate, type TlsFiles } from '../../platform/config/certificate.ts';
import { ConfigError } from '../../platform/config/error.ts';
import { type Credentials, issue, newAuthority, type Subject, validFor } from '../authority.ts';

const DAY_MS = 86_400_000;
const VALID_MS = 365 * DAY_MS;
/** A certificate with less time left is replaced at the next start. */
const LEFT_MS_MIN = 30 * DAY_MS;
const LOCALHOST: Subject = {
  name: 'localhost',
  hosts: ['localhost', '127.0.0.1', '::1'],
  usages: ['serverAuth'],
};

export interface Authority {
  /** The authority's certificate, in PEM. */
  readonly cert: string;
  issue(from?: number, until?: number): Promise<Credentials>;
}

/** Creates an authority that issues certificates for localhost and the loopback addresses. */
export async function createAuthority(now: number): Promise<Authority> {
  const validity = validFor(VALID_MS, now);
  const authority = await newAuthority('Holdfast on this machine', validity);
  return {
    cert: authority.cert,
    issue: (from = validity.from, until = validity.until) => issue(authority, LOCALHOST, { from, until }),
  };
}

export interface LocalTls extends TlsFiles {
  readonly ca: string;
}

/** Returns the files in `folder`. Creates them if they are missing, damaged, about to expire or without key identifiers. */
export async function localTls(folder: string, now: number): Promise<LocalTls> {
  const files = {
    ca: join(folder, 'ca.pem'),
    cert: join(folder, 'cert.pem'),
    key: join(folder, 'cert.pem.key'),
  };
  if (isUsable(files, now)) return files;
  mkdirSync(folder, { recursive: true });
  const authority = await createAuthority(now);
  const { cert, key } = await authority.issue();
  writeFileSync(files.key, key, { mode: 0o600 });
  writeFileSync(files.cert, cert);
  writeFileSync(files.ca, authority.cert);
  return files;
}

function isUsable(files: LocalTls, now: number): boolean {
  try {
    readFileSync(files.ca);
    if (readCertificate(files, now).expiresAt <= now + LEFT_MS_MIN) return false;
    const certificate = new x509.X509Certificate(readFileSync(files.cert, 'utf8'));
    return certificate.getExtension(x509.AuthorityKeyIdentifierExtension) !== null;
  } catch (error) {
    if (error instanceof ConfigError || (error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}
