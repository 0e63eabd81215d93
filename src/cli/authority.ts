/** Certificate authorities, for `holdfast cluster` and `holdfast up --tls`. All keys are ECDSA P-256. */
import { createPrivateKey, KeyObject, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
// oxlint-disable-next-line import/no-unassigned-import -- @peculiar/x509 needs this polyfill
import 'reflect-metadata';
import * as x509 from '@peculiar/x509';

/** Certificates are backdated, so that machines whose clock is slightly behind accept them immediately. */
const EARLIER_MS = 3_600_000;
const EC = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;

/** A certificate and its private key, in PEM. */
export interface Credentials {
  readonly cert: string;
  readonly key: string;
}

/** In ms since the epoch. */
export interface Validity {
  readonly from: number;
  readonly until: number;
}

export interface Subject {
  readonly name: string;
  /** IP addresses without brackets, and host names. */
  readonly hosts: readonly string[];
  readonly usages: readonly ('serverAuth' | 'clientAuth')[];
}

interface Signer {
  readonly name: x509.Name;
  readonly publicKey: webcrypto.CryptoKey | x509.PublicKey;
  readonly privateKey: webcrypto.CryptoKey;
}

export function validFor(ms: number, now: number): Validity {
  return { from: now - EARLIER_MS, until: now + ms };
}

/** Creates an authority that can sign only the certificates of servers and clients. */
export function newAuthority(name: string, validity: Validity): Promise<Credentials> {
  return newCertificate(name, validity, [
    new x509.BasicConstraintsExtension(true, 0, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
  ]);
}

/** Creates a key, and a certificate for it. */
export async function issue(
  authority: Credentials,
  subject: Subject,
  validity: Validity,
): Promise<Credentials> {
  const { subjectName: name, publicKey } = new x509.X509Certificate(authority.cert);
  const der = createPrivateKey(authority.key).export({ type: 'pkcs8', format: 'der' });
  const privateKey = await webcrypto.subtle.importKey('pkcs8', der, EC, false, ['sign']);
  const extensions = [
    new x509.BasicConstraintsExtension(false, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension(subject.usages.map((usage) => x509.ExtendedKeyUsage[usage])),
    new x509.SubjectAlternativeNameExtension(
      subject.hosts.map((value) => ({ type: isIP(value) ? 'ip' : 'dns', value })),
    ),
  ];
  return newCertificate(subject.name, validity, extensions, { name, publicKey, privateKey });
}

/** Without a signer, the certificate signs itself. */
async function newCertificate(
  commonName: string,
  { from, until }: Validity,
  extensions: readonly x509.Extension[],
  signer?: Signer,
): Promise<Credentials> {
  const keys = await webcrypto.subtle.generateKey(EC, true, ['sign', 'verify']);
  const name = new x509.Name([{ CN: [commonName] }]);
  signer ??= { name, ...keys };
  const certificate = await x509.X509CertificateGenerator.create({
    subject: name,
    issuer: signer.name,
    notBefore: new Date(from),
    notAfter: new Date(until),
    publicKey: keys.publicKey,
    signingKey: signer.privateKey,
    signingAlgorithm: EC,
    extensions: [
      ...extensions,
      // Strict verification, which is the default since Python 3.13, requires both identifiers.
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(signer.publicKey),
    ],
  });
  return {
    cert: `${certificate.toString('pem')}\n`,
    key: KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' }).toString(),
  };
}
