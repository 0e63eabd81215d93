import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { requireUws } from '../../../tools/program/archive.ts';
import { useFolder } from '../../folder.ts';

const folder = useFolder();

it('requires the files of uWebSockets.js, but not that this machine can load them', () => {
  const build = `${process.platform}-${process.arch}-${Number.parseInt(process.versions.node)}`;
  for (const file of ['core/uws.js', `${build}/uws.node`]) {
    expect(() => requireUws(folder)).toThrow(file);
    const path = join(folder, 'node_modules/@uwsjs', file);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, 'nothing that loads');
  }
  expect(() => requireUws(folder)).not.toThrow();
});
