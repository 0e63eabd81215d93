import { expect, it } from 'vitest';
import { tokenHash } from '../../../../src/lock/table/many-holders/token-index.ts';
import { SlotRig } from '../../slot-rig.ts';

/** The hash has 30 bits and a random key, so this takes about 40,000 tries. */
function collidingTokens(): string[] {
  const bytes = Buffer.alloc(24);
  const view = new DataView(bytes.buffer);
  const seen = new Map<number, string>();
  for (let i = 0; ; i++) {
    const token = String(i).padStart(8, '0').repeat(3);
    const hash = tokenHash(view, 0, bytes.write(token));
    if (seen.has(hash)) return [seen.get(hash)!, token];
    seen.set(hash, token);
  }
}

it.each([0, 1])('tells two tokens with one hash apart, also after number %i is released', (released) => {
  const rig = new SlotRig();
  const tokens = collidingTokens();
  const acquire = (token: string): number =>
    rig.run({ kind: 'acquire', name: 'n', mode: 'shared', token }).status;
  for (let i = 0; i < 20; i++) acquire(`uuid:${i}`);
  expect([...tokens, ...tokens].map(acquire)).toEqual([201, 201, 200, 200]);
  rig.run({ kind: 'release', name: 'n', token: tokens[released] });
  expect([tokens[released], tokens[1 - released]].map(acquire)).toEqual([410, 200]);
});
