/**
 * Certificates for trying TLS on this machine (`holdfast up --tls`): a certificate authority that only this
 * folder's clients trust, and a certificate for localhost that it has signed.
 *
 *   ca.pem     for clients: curl --cacert, NODE_EXTRA_CA_CERTS
 *   cert.pem   for the service, with its key in cert.pem.key, where HAProxy looks for it
 *
 * The authority's key is discarded, so nobody can issue another certificate that these clients would trust.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generate } from 'selfsigned';
import { readCertificate, type TlsFiles } from '../../platform/config/certificate.ts';
import { ConfigError } from '../../platform/config/error.ts';

const DAY_MS = 86_400_000;
const VALID_MS = 365 * DAY_MS;
/** A certificate with less time left is replaced at the next start. */
const LEFT_MS_MIN = 30 * DAY_MS;
/** Certificates are backdated, so that clients whose clock is slightly behind accept them immediately. */
const EARLIER_MS = 3_600_000;
const EC = { keyType: 'ec', curve: 'P-256', algorithm: 'sha256' } as const;

export interface Authority {
  /** The authority's certificate, in PEM. */
  readonly cert: string;
  issue(from?: number, until?: number): Promise<{ cert: string; key: string }>;
}

/** Creates an authority that issues certificates for localhost and the loopback addresses. */
export async function createAuthority(now: number): Promise<Authority> {
  const dates = (from: number, until: number) => {
    return { notBeforeDate: new Date(from), notAfterDate: new Date(until) };
  };
  const authority = await generate([{ name: 'commonName', value: 'Holdfast on this machine' }], {
    ...EC,
    ...dates(now - EARLIER_MS, now + VALID_MS),
    extensions: [
      { name: 'basicConstraints', cA: true, critical: true },
      { name: 'keyUsage', keyCertSign: true, cRLSign: true, critical: true },
    ],
  });
  return {
    cert: authority.cert,
    issue: async (from = now - EARLIER_MS, until = now + VALID_MS) => {
      const issued = await generate([{ name: 'commonName', value: 'localhost' }], {
        ...EC,
        ...dates(from, until),
        ca: { key: authority.private, cert: authority.cert },
        extensions: [
          { name: 'basicConstraints', cA: false, critical: true },
          { name: 'keyUsage', digitalSignature: true, critical: true },
          { name: 'extKeyUsage', serverAuth: true },
          {
            name: 'subjectAltName',
            altNames: [
              { type: 2, value: 'localhost' },
              { type: 7, ip: '127.0.0.1' },
              { type: 7, ip: '::1' },
            ],
          },
        ],
      });
      return { cert: issued.cert, key: issued.private };
    },
  };
}

export interface LocalTls extends TlsFiles {
  readonly ca: string;
}

/** Returns the files in `folder`. Creates them if they are missing, damaged or about to expire. */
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
    return readCertificate(files, now).expiresAt > now + LEFT_MS_MIN;
  } catch (error) {
    if (error instanceof ConfigError || (error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}
