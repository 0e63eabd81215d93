/** `--ca` and HOLDFAST_CA: an authority that the commands trust besides Node's own. */
import { X509Certificate } from 'node:crypto';
import { PEM_CERTIFICATES } from '../../platform/config/certificate.ts';
import { ConfigError } from '../../platform/config/error.ts';
import { readPem } from '../../platform/config/text-file.ts';

/** Precedes a certificate in base64. It fits on one line, so a file of variables can hold it. */
export const INLINE_PREFIX = 'base64:';

let trusted: string | undefined;

/**
 * Applies to all later connections of this process, but not to its children.
 *
 * @throws ConfigError
 */
export function trustAuthority(flag: string | undefined): void {
  const value = (flag ?? process.env['HOLDFAST_CA'])?.trim();
  if (!value || value === trusted) return;
  const certificates = certificatesIn(value, flag === undefined ? 'HOLDFAST_CA' : '--ca');
  // Importing this makes another thread open the file of NODE_EXTRA_CA_CERTS, which `run` would take for its caller's.
  const tls = process.getBuiltinModule('node:tls');
  tls.setDefaultCACertificates([...tls.getCACertificates(), ...certificates]);
  trusted = value;
}

function certificatesIn(value: string, setting: string): string[] {
  const blocks = value.startsWith(INLINE_PREFIX)
    ? [Buffer.from(value.slice(INLINE_PREFIX.length), 'base64')]
    : (value.includes('-----BEGIN') ? value : readPem(value, `the file of ${setting}`)).match(
        PEM_CERTIFICATES,
      );
  const allowed = `allowed: a PEM file, its text, or ${INLINE_PREFIX} and a certificate in base64`;
  if (blocks === null) throw new ConfigError(`${setting} has no certificate; ${allowed}`);
  try {
    return blocks.map((block) => new X509Certificate(block).toString());
  } catch {
    throw new ConfigError(`${setting} has a damaged certificate; ${allowed}`);
  }
}
