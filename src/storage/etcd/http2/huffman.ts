/**
 * Decodes the Huffman code of HPACK (RFC 7541, appendix B). The code is canonical: codes of one length
 * are consecutive, in the order of their symbols, and follow the codes of the next shorter length. So
 * listing the symbols of each length defines the whole code.
 */
import { ProtocolError } from './frames.ts';

const SYMBOLS: readonly (readonly [bits: number, symbols: string])[] = [
  [5, '012aceiost'],
  [6, ' %-./3456789=A_bdfghlmnpru'],
  [7, ':BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz'],
  [8, '&*,;XZ'],
  [10, '!"()?'],
  [11, "'+|"],
  [12, '#>'],
  [13, '\x00$@[]~'],
  [14, '^}'],
  [15, '<`{'],
  [19, '\x5c\xc3\xd0'],
  [20, '\x80\x82\x83\xa2\xb8\xc2\xe0\xe2'],
  [21, '\x99\xa1\xa7\xac\xb0\xb1\xb3\xd1\xd8\xd9\xe3\xe5\xe6'],
  [
    22,
    '\x81\x84\x85\x86\x88\x92\x9a\x9c\xa0\xa3\xa4\xa9\xaa\xad\xb2\xb5\xb9\xba\xbb\xbd\xbe\xc4\xc6\xe4\xe8\xe9',
  ],
  [
    23,
    '\x01\x87\x89\x8a\x8b\x8c\x8d\x8f\x93\x95\x96\x97\x98\x9b\x9d\x9e\xa5\xa6\xa8\xae\xaf\xb4\xb6\xb7\xbc\xbf\xc5\xe7\xef',
  ],
  [24, '\x09\x8e\x90\x91\x94\x9f\xab\xce\xd7\xe1\xec\xed'],
  [25, '\xc7\xcf\xea\xeb'],
  [26, '\xc0\xc1\xc8\xc9\xca\xcd\xd2\xd5\xda\xdb\xee\xf0\xf2\xf3\xff'],
  [27, '\xcb\xcc\xd3\xd4\xd6\xdd\xde\xdf\xf1\xf4\xf5\xf6\xf7\xf8\xfa\xfb\xfc\xfd\xfe'],
  [
    28,
    '\x02\x03\x04\x05\x06\x07\x08\x0b\x0c\x0e\x0f\x10\x11\x12\x13\x14\x15\x17\x18\x19\x1a\x1b\x1c\x1d\x1e\x1f\x7f\xdc\xf9',
  ],
  [30, '\x0a\x0d\x16'],
];

const BITS_MAX = 30;
/** For each code length, its symbols and the code of the first symbol. */
const symbolsOf: string[] = Array.from({ length: BITS_MAX + 1 }, () => '');
const firstOf = new Int32Array(BITS_MAX + 1);
for (const [bits, symbols] of SYMBOLS) symbolsOf[bits] = symbols;
for (let bits = 1; bits <= BITS_MAX; bits++) {
  firstOf[bits] = (firstOf[bits - 1] + symbolsOf[bits - 1].length) * 2;
}

/** @throws ProtocolError */
export function decodeHuffman(bytes: Uint8Array, at: number, end: number): string {
  let text = '';
  let code = 0;
  let bits = 0;
  for (; at < end; at++) {
    for (let shift = 7; shift >= 0; shift--) {
      code = (code << 1) | ((bytes[at] >> shift) & 1);
      if (++bits > BITS_MAX) throw new ProtocolError('a header with an unknown Huffman code');
      const index = code - firstOf[bits];
      if (index >= symbolsOf[bits].length) continue;
      text += symbolsOf[bits][index];
      code = 0;
      bits = 0;
    }
  }
  // The last byte is padded with ones.
  if (bits > 7 || code !== (1 << bits) - 1) throw new ProtocolError('a header with a truncated Huffman code');
  return text;
}
