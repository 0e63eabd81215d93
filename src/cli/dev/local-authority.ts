/**
 * Certificates for trying TLS on this machine (`holdfast up --tls`): a certificate authority that only this
 * folder's clients trust, and a certificate for localhost that it has signed.
 *
 *   ca.pem     for clients: curl --cacert, NODE_EXTRA_CA_CERTS
 *   cert.pem   for the service, with its key in cert.pem.key, where HAProxy looks for it
 *
 * The authority's key is discarded, so nobody can issue another certificate that these clients would trust.
 */
import { KeyObject, webcrypto } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
// oxlint-disable-next-line import/no-unassigned-import -- @peculiar/x509 needs this polyfill
import 'reflect-metadata';
import * as x509 from '@peculiar/x509';
import { readCertificate, type TlsFiles } from '../../platform/config/certificate.ts';
import { ConfigError } from '../../platform/config/error.ts';

const DAY_MS = 86_400_000;
const VALID_MS = 365 * DAY_MS;
/** A certificate with less time left is replaced at the next start. */
const LEFT_MS_MIN = 30 * DAY_MS;
/** Certificates are backdated, so that clients whose clock is slightly behind accept them immediately. */
const EARLIER_MS = 3_600_000;
const EC = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
const AUTHORITY_NAME = 'CN=Holdfast on this machine';

export interface Authority {
  /** The authority's certificate, in PEM. */
  readonly cert: string;
  issue(from?: number, until?: number): Promise<{ cert: string; key: string }>;
}

/** Creates an authority that issues certificates for localhost and the loopback addresses. */
export async function createAuthority(now: number): Promise<Authority> {
  const { KeyUsageFlags: Usage } = x509;
  const own = await newKeys();
  const sign = async (
    subject: string,
    publicKey: webcrypto.CryptoKey,
    from: number,
    until: number,
    extensions: x509.Extension[],
  ): Promise<string> => {
    const certificate = await x509.X509CertificateGenerator.create({
      subject,
      issuer: AUTHORITY_NAME,
      notBefore: new Date(from),
      notAfter: new Date(until),
      publicKey,
      signingKey: own.privateKey,
      signingAlgorithm: EC,
      extensions: [
        ...extensions,
        // Strict verification, which is the default since Python 3.13, requires both identifiers.
        await x509.SubjectKeyIdentifierExtension.create(publicKey),
        await x509.AuthorityKeyIdentifierExtension.create(own.publicKey),
      ],
    });
    return `${certificate.toString('pem')}\n`;
  };
  return {
    cert: await sign(AUTHORITY_NAME, own.publicKey, now - EARLIER_MS, now + VALID_MS, [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(Usage.keyCertSign | Usage.cRLSign, true),
    ]),
    issue: async (from = now - EARLIER_MS, until = now + VALID_MS) => {
      const { publicKey, privateKey } = await newKeys();
      const cert = await sign('CN=localhost', publicKey, from, until, [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(Usage.digitalSignature, true),
        new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
        new x509.SubjectAlternativeNameExtension([
          { type: 'dns', value: 'localhost' },
          { type: 'ip', value: '127.0.0.1' },
          { type: 'ip', value: '::1' },
        ]),
      ]);
      return { cert, key: KeyObject.from(privateKey).export({ type: 'pkcs8', format: 'pem' }).toString() };
    },
  };
}

function newKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(EC, true, ['sign', 'verify']);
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
