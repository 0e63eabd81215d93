import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';

const textOf = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

test('the image installs uWebSockets.js for its version of Node, and for no other', () => {
  const major = /^FROM node:(\d+)/m.exec(textOf('Dockerfile'))![1];
  const { packages } = JSON.parse(textOf('package-lock.json'));
  for (const arch of ['x64', 'arm64'])
    expect(packages[`node_modules/@uwsjs/linux-${arch}-${major}`]).toBeDefined();
  for (const path of Object.keys(packages).filter((one) => /(@uwsjs|uwebsockets).*\d\d$/.test(one)))
    expect(packages[path].engines?.node, `${path}: run tools/complete-lockfile.js`).toContain(
      `${path.slice(-2)}.`,
    );
});
