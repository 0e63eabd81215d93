/** Whether, and in which period, the certificates of a PEM file can be used. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { PEM_CERTIFICATES } from '../config/certificate.ts';

/**
 * How long before an expiry the server and `holdfast doctor` warn. Automatic renewal usually happens 30 days before it,
 * so less means that the renewal has failed.
 */
export const EXPIRY_WARNING_MS = 21 * 86_400_000;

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
    const endsInHeader = /\n(-{1,5}|-{5}[BEGIN]+)$/.test(pem);
    if (endsInHeader || (last >= 0 && !/-----END [\w ]+-----/.test(pem.slice(last))))
      throw new Error('the last PEM block of a file is incomplete');
  }
}

/** The CAs, the client certificate and its key, in PEM. */
export type ClientTls = { readonly [Part in 'ca' | 'cert' | 'key']?: string | undefined };

/** @throws Error if a file is half-written, or only one file of the pair has been renewed */
export function checkClientTls({ ca, cert, key }: ClientTls): void {
  checkComplete(ca, cert, key);
  if ([ca, cert].some((pem) => pem?.includes('CERTIFICATE-----') === false))
    throw new Error('a file has no certificate in PEM');
  if (key === '') throw new Error('the key file is empty');
  if (cert && key && !new X509Certificate(cert).checkPrivateKey(createPrivateKey(key)))
    throw new Error('the key is not that of the client certificate');
}
