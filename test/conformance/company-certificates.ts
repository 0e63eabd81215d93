/** A company's authorities, for variables.json: a root, and two issuing CAs below it. */
import { createPrivateKey, KeyObject, webcrypto } from 'node:crypto';
// oxlint-disable-next-line import/no-unassigned-import -- @peculiar/x509 needs this polyfill
import 'reflect-metadata';
import * as x509 from '@peculiar/x509';
import { type Credentials, issue, validFor } from '../../src/cli/authority.ts';

const EC = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
const VALIDITY = validFor(86_400_000, Date.now());
/** OpenSSL appends this to a certificate that must not be trusted for servers. */
const REJECTED_FOR_SERVERS = Buffer.from('300ca00a06082b06010505070301', 'hex');

/** Unlike the product's own authorities, these may sign others. */
async function authority(name: string, parent?: Credentials): Promise<Credentials> {
  const keys = await webcrypto.subtle.generateKey(EC, true, ['sign', 'verify']);
  const key = KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' }).toString();
  const signer = createPrivateKey(parent?.key ?? key).export({ type: 'pkcs8', format: 'der' });
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: '12345678',
    subject: `CN=${name}`,
    issuer: parent ? new x509.X509Certificate(parent.cert).subject : `CN=${name}`,
    notAfter: new Date(VALIDITY.until),
    notBefore: new Date(VALIDITY.from),
    publicKey: keys.publicKey,
    signingKey: await webcrypto.subtle.importKey('pkcs8', signer, EC, false, ['sign']),
    signingAlgorithm: EC,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
    ],
  });
  return { cert: `${certificate.toString('pem')}\n`, key };
}

async function server(issuer: Credentials, above: Credentials[], host = '127.0.0.1'): Promise<Credentials> {
  const { cert, key } = await issue(
    issuer,
    { name: 'locks', hosts: [host], usages: ['serverAuth'] },
    VALIDITY,
  );
  return { cert: cert + above.map((one) => one.cert).join(''), key };
}

const derOf = (pem: string): Buffer => Buffer.from(new x509.X509Certificate(pem).rawData);
const pemOf = (der: Buffer, label = 'CERTIFICATE'): string => `${x509.PemConverter.encode(der, label)}\n`;

function withNegativeSerial(pem: string): string {
  const der = derOf(pem);
  der[der.indexOf('020412345678', 'hex') + 2] = 0x92;
  return pemOf(der);
}

const [root, other] = await Promise.all([authority('Root'), authority('Other')]);
const [issuing, sibling] = await Promise.all([authority('Issuing', root), authority('Sibling', root)]);
const leaf = await server(issuing, []);

/** What a server may present. Those that a client must not trust send all that could mislead it. */
export const SERVERS = {
  usual: { ...leaf, cert: leaf.cert + issuing.cert },
  leafOnly: leaf,
  sibling: await server(sibling, [sibling, root, issuing]),
  belowRoot: await server(root, [root, issuing]),
  otherHost: await server(issuing, [issuing], '127.0.0.2'),
};

export const PEMS = {
  root: root.cert,
  other: other.cert,
  issuing: issuing.cert,
  leaf: leaf.cert,
  privateKey: other.key,
  negativeSerial: withNegativeSerial(other.cert),
  damaged: pemOf(derOf(other.cert).subarray(0, 200)),
  cut: other.cert.slice(0, 200),
  distrusted: pemOf(Buffer.concat([derOf(root.cert), REJECTED_FOR_SERVERS]), 'TRUSTED CERTIFICATE'),
};

/** What editors, secret stores and YAML make of a certificate. */
export const SPELLINGS: Record<string, (bytes: Buffer) => string | Buffer> = {
  crlf: (pem) => String(pem).replaceAll('\n', '\r\n'),
  utf16: (pem) => Buffer.from(`\ufeff${pem}`, 'utf16le'),
  der: (pem) => derOf(String(pem)),
  indented: (pem) => String(pem).replaceAll(/^/gm, ' \t'),
  spaces: (pem) => String(pem).replaceAll('\n', ' '),
  joined: (pem) => String(pem).replaceAll('\n', ''),
  json: (pem) => JSON.stringify(String(pem)),
  trusted: (pem) => String(pem).replaceAll('CERTIFICATE', 'TRUSTED $&'),
  base64: (bytes) => bytes.toString('base64'),
  wrapped: (text) => String(text).replaceAll(/.{76}/g, '$&\n'),
};
