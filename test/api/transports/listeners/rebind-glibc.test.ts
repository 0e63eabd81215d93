/** Tests the change to the installed binary of uWebSockets.js. test/cli/front.leases.full.test.ts serves with the result. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ROOT } from '../../../../harness/servers/holdfast.ts';
import {
  libraryNeedingNewerGlibc,
  rebindToOlderGlibc,
} from '../../../../src/api/transports/listeners/rebind-glibc.ts';

const BINARY = join(ROOT, `node_modules/@uwsjs/linux-${process.arch}-26/uws.node`);

it('finds the library only in the message about glibc 2.38', () => {
  const message = (version: string) =>
    `Error: /lib/libc.so.6: version \`GLIBC_${version}' not found (required by /opt/a (b)/uws.node)`;
  expect(libraryNeedingNewerGlibc(message('2.38'))).toBe('/opt/a (b)/uws.node');
  expect(libraryNeedingNewerGlibc(message('2.36'))).toBeUndefined();
  expect(libraryNeedingNewerGlibc('Error loading shared library ld-linux-x86-64.so.2')).toBeUndefined();
});

it('rejects a file of another format', () => {
  expect(() => rebindToOlderGlibc(Buffer.from('\x7fELF\x01\x01'))).toThrow('not a 64-bit');
});

describe.skipIf(!existsSync(BINARY))('the installed binary', () => {
  it('changes in a few bytes of a copy, and only once', () => {
    const binary = readFileSync(BINARY);
    const rebound = rebindToOlderGlibc(binary);
    let changed = 0;
    for (let at = 0; at < binary.length; at++) if (binary[at] !== rebound[at]) changed++;
    expect(changed).toBeGreaterThan(0);
    expect(changed).toBeLessThan(32);
    expect(rebindToOlderGlibc(rebound).equals(rebound)).toBe(true);
  });

  it.each(['__isoc23_sscanf', 'strlcpy'])('is rejected if it also needs %s', (name) => {
    const binary = readFileSync(BINARY);
    binary.write(`${name}\0`, binary.indexOf('__isoc23_strtoull\0'));
    expect(() => rebindToOlderGlibc(binary)).toThrow(`it needs ${name} of GLIBC_2.38`);
  });
});
