/** Formats IP addresses in their usual notation. */

const IPV4_BYTES = 4;
/** The prefix of IPv4-mapped addresses, which a dual-stack socket reports for IPv4 clients. */
const MAPPED = `${'\0'.repeat(10)}\xff\xff`;

/** @param bytes the 4 or 16 bytes of the address, as a latin1 string */
export function addressText(bytes: string): string {
  const v4 = bytes.startsWith(MAPPED) ? bytes.slice(MAPPED.length) : bytes;
  if (v4.length === IPV4_BYTES) return Array.from(v4, (byte) => byte.charCodeAt(0)).join('.');
  const hex = Buffer.from(bytes, 'latin1').toString('hex');
  // `URL` produces the compressed IPv6 form, in brackets.
  return new URL(`http://[${hex.match(/.{4}/g)!.join(':')}]`).hostname.slice(1, -1);
}
