import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  realpathSync,
  statSync,
  symlinkSync,
  utimesSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { privateCacheFolder } from '../../src/platform/compile-cache.ts';
import { useFolder } from '../folder.ts';

const folder = useFolder();
let home: string;
beforeEach(() => void (home = realpathSync(mkdtempSync(join(folder, 'home-')))));

test('only its user can enter the cache, which is in XDG_CACHE_HOME or the home folder', () => {
  const cache = privateCacheFolder({ HOME: home }, 'a')!;
  expect(cache).toBe(join(home, '.cache/holdfast/compiled/a'));
  expect(statSync(cache).mode & 0o777).toBe(0o700);
  expect(privateCacheFolder({ HOME: '/', XDG_CACHE_HOME: home }, 'a')).toBe(
    join(home, 'holdfast/compiled/a'),
  );
});

test('without a home folder there is no cache, and none is created', () => {
  for (const HOME of [undefined, '', 'relative']) expect(privateCacheFolder({ HOME }, 'a')).toBeUndefined();
  expect(() => privateCacheFolder({ HOME: join(home, 'missing') }, 'a')).toThrow('ENOENT');
  expect(readdirSync(home)).toEqual([]);
});

const PARTS = ['.', '.cache', '.cache/holdfast', '.cache/holdfast/compiled', '.cache/holdfast/compiled/a'];

test.each(PARTS)('a cache is not used if others can write to %s', (part) => {
  privateCacheFolder({ HOME: home }, 'a');
  for (const mode of [0o770, 0o707]) {
    chmodSync(join(home, part), mode);
    expect(privateCacheFolder({ HOME: home }, 'a')).toBeUndefined();
  }
});

test('a symbolic link is judged by where it leads', () => {
  const shared = join(home, 'shared');
  mkdirSync(join(shared, 'cache/holdfast/compiled/a'), { recursive: true, mode: 0o700 });
  symlinkSync(join(shared, 'cache'), join(home, '.cache'));
  expect(privateCacheFolder({ HOME: home }, 'a')).toBe(join(shared, 'cache/holdfast/compiled/a'));
  chmodSync(shared, 0o777);
  expect(privateCacheFolder({ HOME: home }, 'a')).toBeUndefined();
});

test("root neither creates nor uses a cache in another user's home folder", ({ skip }) => {
  skip(process.geteuid?.() !== 0, 'only root can give a folder away');
  chownSync(home, 1234, 1234);
  expect(privateCacheFolder({ HOME: home }, 'a')).toBeUndefined();
  expect(readdirSync(home)).toEqual([]);
  mkdirSync(join(home, PARTS.at(-1)!), { recursive: true, mode: 0o700 });
  expect(privateCacheFolder({ HOME: home }, 'a')).toBeUndefined();
});

test('the caches of eight installations stay', () => {
  const caches = [...'abcdefghij'].map((name, age) => {
    const cache = privateCacheFolder({ HOME: home }, name)!;
    utimesSync(cache, age, age);
    return cache;
  });
  expect(readdirSync(dirname(caches[0])).join('')).toBe('cdefghij');
});
