/** The period in which the certificates of a PEM file can be used. */
import { X509Certificate } from 'node:crypto';
import { PEM_CERTIFICATES } from '../config/certificate.ts';

/**
 * A chain needs all its certificates. A bundle of CAs needs only one, and may keep old ones.
 *
 * @returns ms since the epoch
 * @throws Error if a certificate is damaged
 */
export function validityOf(pem: string, kind: 'chain' | 'bundle'): { from: number; until: number } {
  const certificates = (pem.match(PEM_CERTIFICATES) ?? [pem]).map((block) => new X509Certificate(block));
  const [start, end] = kind === 'chain' ? [Math.max, Math.min] : [Math.min, Math.max];
  return {
    from: start(...certificates.map(({ validFrom }) => Date.parse(validFrom))),
    until: end(...certificates.map(({ validTo }) => Date.parse(validTo))),
  };
}

/** @throws Error if a file ends within a block, as it does while it is being written */
export function checkComplete(...pems: readonly (string | Buffer | undefined)[]): void {
  for (const pem of pems.map(String)) {
    const last = pem.lastIndexOf('-----BEGIN');
    if (last >= 0 && !/-----END [\w ]+-----/.test(pem.slice(last)))
      throw new Error('the last PEM block of a file is incomplete');
  }
}
