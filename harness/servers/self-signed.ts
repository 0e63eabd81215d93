/** Certificates that no authority has signed. They have only the extensions that a test asks for. */
import { KeyObject, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
// oxlint-disable-next-line import/no-unassigned-import -- @peculiar/x509 needs this polyfill
import 'reflect-metadata';
import * as x509 from '@peculiar/x509';

const EC = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;

export interface SelfSigned {
  /** Both are in PEM. */
  readonly cert: string;
  readonly key: string;
}

export async function selfSigned(
  commonName: string,
  { hosts = [], isAuthority = false }: { hosts?: readonly string[]; isAuthority?: boolean } = {},
): Promise<SelfSigned> {
  const keys = await webcrypto.subtle.generateKey(EC, true, ['sign', 'verify']);
  const names = hosts.map((value) => ({ type: isIP(value) ? 'ip' : 'dns', value }) as const);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: `CN=${commonName}`,
    keys,
    signingAlgorithm: EC,
    extensions: [
      new x509.BasicConstraintsExtension(isAuthority),
      ...(names.length > 0 ? [new x509.SubjectAlternativeNameExtension(names)] : []),
    ],
  });
  const key = KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' });
  return { cert: `${certificate.toString('pem')}\n`, key };
}
