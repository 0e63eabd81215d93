import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { namesOf } from '../../loadtest/names.ts';
import type { LoadSettings } from '../../loadtest/settings.ts';
import { useFolder } from '../folder.ts';

const folder = useFolder();
const file = join(folder, 'names.txt');

function read(content: string | Uint8Array, count: number, process = 0): string[] {
  writeFileSync(file, content);
  const settings = { namesFile: file, run: 'run', process, areNamesShared: false } as LoadSettings;
  const { nameOf } = namesOf(settings, count);
  return Array.from({ length: count }, (_, i) => nameOf(i));
}

test('names are the same in every encoding and line ending', () => {
  const text = '\ufeffgröße-1\r\ngröße-2\r\ngröße-3\r\ngröße-4\r\n\r\n';
  for (const bytes of [Buffer.from(text), Buffer.from(text, 'utf16le')]) {
    expect(read(bytes, 2)).toEqual(['größe-1', 'größe-2']);
    expect(read(bytes, 2, 1)).toEqual(['größe-3', 'größe-4']);
  }
});

test('an invalid names file is rejected with the reason', () => {
  expect(() => read('a\nb\n', 2, 1)).toThrow(`${file}: the names file has 2 names; needed: 4`);
  expect(() => read('a\nb\nc\ndd\n', 2, 1)).toThrow(`${file}: line 4 is not as long as the others; allowed`);
  expect(() => read(Buffer.from('a\nü\n', 'latin1'), 2)).toThrow('is not valid UTF-8 in line 2; save it as');
});
