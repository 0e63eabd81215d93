import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { requireOldGlibc } from '../../../tools/program/wheel.ts';
import { useFolder } from '../../folder.ts';

const folder = useFolder();

function programWith(path: string, versions: string[]): string {
  const program = join(folder, crypto.randomUUID());
  mkdirSync(dirname(join(program, path)), { recursive: true });
  writeFileSync(join(program, path), ['libc.so.6', ...versions, ''].join('\0'));
  return program;
}

it.each(['libexec/libatomic.so.1', 'node_modules/@lmdb/a/b.node'])(
  "rejects %s if it needs a newer glibc than the wheel's tag names",
  (path) => {
    expect(() => requireOldGlibc(programWith(path, ['GLIBC_2.4', 'GLIBC_2.34']))).not.toThrow();
    expect(() => requireOldGlibc(programWith(path, ['GLIBC_2.35', 'GLIBC_2.4']))).toThrow(
      `${path} needs glibc 2.35`,
    );
  },
);

it('lets uWebSockets.js ask for any glibc', () => {
  expect(() => requireOldGlibc(programWith('node_modules/@uwsjs/a/uws.node', ['GLIBC_2.38']))).not.toThrow();
});
