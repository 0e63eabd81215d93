import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ConfigError } from '../../../src/platform/config/error.ts';
import { readPem, readText } from '../../../src/platform/config/text-file.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { rejection } from './rejection.ts';
import { useFolder } from '../../folder.ts';

const folder = useFolder();
const file = join(folder, 'text');

function read(content: string | Uint8Array): string {
  writeFileSync(file, content);
  return readText(file, 'the text');
}

/** The encodings in which editors save text files. */
const SAVED: Readonly<Record<string, (text: string) => Buffer>> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a byte-order mark': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16LE': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'UTF-16BE': (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
};
const LINE_ENDS = ['\n', '\r\n', '\r'];

describe('readText', () => {
  it('returns the same text however it was saved', async () => {
    const line = fc.string({ unit: 'grapheme' }).map((text) => text.replaceAll(/[\0\r\n\ufeff]/g, ''));
    await fc.assert(
      fc.property(
        fc.array(line),
        fc.constantFrom(...Object.keys(SAVED)),
        fc.constantFrom(...LINE_ENDS),
        (lines, how, end) => {
          expect(read(SAVED[how](lines.join(end)))).toBe(lines.join('\n'));
        },
      ),
    );
  });

  it('returns the text or a one-line error that names the file, for any bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array(), (bytes) => {
        try {
          expect(read(bytes)).not.toMatch(/[\0\r]/);
        } catch (error) {
          expect(error).toBeInstanceOf(ConfigError);
          expect((error as Error).message).toMatch(/^[^\n]*text: the text [^\n]* in line \d+[^\n]*UTF-8$/);
        }
      }),
    );
  });

  it.each<[string, Buffer, string]>([
    ['Windows-1252', Buffer.from('one\r\ntwo\r\nMüller\r\n', 'latin1'), 'is not valid UTF-8 in line 3'],
    ['a character that was cut off', Buffer.from('ü').subarray(0, 1), 'is not valid UTF-8 in line 1'],
    ['half of UTF-16', SAVED['UTF-16LE']('a\nbc').subarray(0, -1), 'is not valid UTF-16LE in line 2'],
    [
      'UTF-16 without a byte-order mark',
      Buffer.from('ab', 'utf16le'),
      'has a zero byte in line 1, as UTF-16',
    ],
    ['UTF-32', Buffer.from([0xff, 0xfe, 0, 0, 97, 0, 0, 0]), 'has a zero byte in line 1, as UTF-16'],
  ])('rejects %s', (_, content, message) => {
    const told = rejection(() => read(content));
    expect(told).toContain(`${file}: the text ${message}`);
    expect(told).toMatch(/; save it as UTF-8$/);
    expect(told).not.toContain('ller');
  });

  it('removes the byte-order marks of concatenated files', () => {
    expect(read('\ufeffa\n\ufeffb\n')).toBe('a\nb\n');
  });

  it('reads no more than the size limit', () => {
    const most = LIMITS.settingsFileBytesMax;
    expect(read('x'.repeat(most))).toHaveLength(most);
    expect(rejection(() => read('x'.repeat(most + 1)))).toBe(
      `${file}: the text is too large; allowed: at most ${most} bytes`,
    );
    expect(rejection(() => readText('/dev/zero', 'the text'))).toContain('is too large');
    writeFileSync(file, 'abc');
    expect(readText(file, 'the text', 3)).toBe('abc');
    expect(rejection(() => readText(file, 'the text', 2))).toContain('at most 2 bytes');
  });

  it('says when it cannot be read', () => {
    expect(rejection(() => readText(join(folder, 'none'), 'the text'))).toContain(
      'none: the text cannot be read: ENOENT',
    );
    expect(rejection(() => readText(folder, 'the text'))).toBe(
      `${folder}: the text is a folder; allowed: a file`,
    );
  });
});

describe('readPem', () => {
  const BLOCK = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';

  it('finds the blocks however the file was saved, with comments in any encoding', () => {
    for (const save of Object.values(SAVED)) {
      writeFileSync(file, save(BLOCK.replaceAll('\n', '\r\n')));
      expect(readPem(file, 'tls.ca')).toBe(BLOCK);
    }
    writeFileSync(file, Buffer.from(`friendlyName: Müller\n${BLOCK}`, 'latin1'));
    expect(readPem(file, 'tls.ca')).toContain(`\n${BLOCK}`);
  });

  it('rejects a binary certificate', () => {
    writeFileSync(file, Buffer.from([0x30, 0x82, 0x01, 0x00, 0x02]));
    expect(rejection(() => readPem(file, 'tls.ca'))).toContain(`${file}: tls.ca is not in PEM`);
  });
});
