/**
 * The service's TLS certificate and private key. These files come in many forms, and the TLS library does not
 * say why it rejects one. So they are validated here and passed on in the order that every TLS library
 * accepts:
 *
 *   certificate of the key, then the certificate that issued it, and so on
 */
import { createHash, createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { ConfigError } from './error.ts';
import { readPem } from './text-file.ts';

/** Absolute paths. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
}

export interface Certificate {
  /** In PEM, the service's own certificate first. */
  readonly chain: string;
  /** In PEM, without a passphrase. */
  readonly key: string;
  /** SHA-256 of the service's own certificate in DER. */
  readonly fingerprint: Uint8Array;
  /** In ms since the epoch. */
  readonly expiresAt: number;
}

export const PEM_CERTIFICATES =
  /-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----[^-]+-----END [A-Z0-9 ]+-----/g;
/** Keys of these kinds work in all builds of the TLS library. */
const KEYS_ALLOWED = 'RSA with at least 2048 bits, ECDSA with P-256, P-384 or P-521, or Ed25519';
const CURVES: readonly unknown[] = ['prime256v1', 'secp384r1', 'secp521r1'];
const RSA_BITS_MIN = 2_048;

/**
 * Reads and checks both files.
 *
 * @param now ms since 1970
 * @throws ConfigError with one line that names the file and the cause
 */
export function readCertificate({ cert, key }: TlsFiles, now: number): Certificate {
  const certificates = certificatesIn(cert);
  const privateKey = privateKeyIn(key);
  const own = certificates.find((one) => one.checkPrivateKey(privateKey));
  if (own === undefined) throw new ConfigError(`${key}: this is not the key of the certificate in ${cert}`);
  const expiresAt = Date.parse(own.validTo);
  if (expiresAt <= now) throw new ConfigError(`${cert}: the certificate expired on ${own.validTo}`);
  if (Date.parse(own.validFrom) > now) {
    throw new ConfigError(`${cert}: the certificate is not valid before ${own.validFrom}`);
  }
  return {
    chain: chainFrom(own, certificates).join(''),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }) as string,
    fingerprint: createHash('sha256').update(own.raw).digest(),
    expiresAt,
  };
}

function certificatesIn(path: string): X509Certificate[] {
  const text = readPem(path, 'the certificate');
  const blocks = text.match(PEM_CERTIFICATES) ?? [];
  if (blocks.length === 0) {
    const isKey = text.includes('PRIVATE KEY-----');
    throw new ConfigError(
      isKey
        ? `${path}: this is a private key, not a certificate; are the two files swapped?`
        : `${path}: there is no certificate in PEM here; it begins with -----BEGIN CERTIFICATE-----`,
    );
  }
  return blocks.map((block, i) => {
    try {
      return new X509Certificate(block);
    } catch {
      throw new ConfigError(`${path}: certificate ${i + 1} of ${blocks.length} is damaged`);
    }
  });
}

function privateKeyIn(path: string): KeyObject {
  const text = readPem(path, 'the private key');
  if (/-----BEGIN ENCRYPTED|^Proc-Type: 4,ENCRYPTED/m.test(text)) {
    throw new ConfigError(
      `${path}: the private key has a passphrase; save it without one: openssl pkey -in FILE -out NEW-FILE`,
    );
  }
  if (!text.includes('PRIVATE KEY-----')) {
    const isCertificate = text.includes('CERTIFICATE-----');
    throw new ConfigError(
      isCertificate
        ? `${path}: this is a certificate, not a private key; are the two files swapped?`
        : `${path}: there is no private key in PEM here; it begins with -----BEGIN PRIVATE KEY-----`,
    );
  }
  let key: KeyObject;
  try {
    key = createPrivateKey(text);
  } catch {
    throw new ConfigError(`${path}: the private key is damaged`);
  }
  if (!isUsable(key)) {
    throw new ConfigError(`${path}: the type of the private key is not supported; allowed: ${KEYS_ALLOWED}`);
  }
  return key;
}

function isUsable({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject): boolean {
  if (type === 'rsa') return (details?.modulusLength ?? 0) >= RSA_BITS_MIN;
  return type === 'ed25519' || (type === 'ec' && CURVES.includes(details?.namedCurve));
}

/** Returns the chain from `own` towards its root in PEM, as far as the file contains it. */
function chainFrom(own: X509Certificate, certificates: readonly X509Certificate[]): string[] {
  const chain: string[] = [];
  const left = new Set(certificates);
  for (let next: X509Certificate | undefined = own; next !== undefined;) {
    const current: X509Certificate = next;
    chain.push(current.toString());
    left.delete(current);
    next = [...left].find((one) => current.checkIssued(one) && one.fingerprint256 !== current.fingerprint256);
  }
  return chain;
}
