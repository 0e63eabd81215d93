import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { EVENT_KINDS, eventSchema, hashOfEvent, parseEvent } from '../../src/audit/event.ts';

const PAGE = readFileSync(new URL('../../docs/reference/audit-events.md', import.meta.url), 'utf8');

const EVENT = {
  version: 1,
  id: 'c/7/3/0',
  time: '2026-12-18T03:12:00.123Z',
  event: 'granted',
  slot: 7,
  number: 3,
  place: 0,
  lock: 'order-1',
  fencingToken: 3,
};

it('has the members that docs/reference/audit-events.md lists, in that order', () => {
  const listed = Array.from(PAGE.split('## Schema')[1].matchAll(/`(\w+)`/g), ([, name]) => name);
  expect(listed).toEqual(Object.keys((eventSchema() as { properties: object }).properties));
});

it('explains every event on that page', () => {
  const [table] = PAGE.split('## Schema');
  for (const kind of EVENT_KINDS) expect(table).toContain(`\`${kind}\``);
});

it('parses an event with members of later versions, and rejects invalid events', () => {
  expect(parseEvent(JSON.stringify({ ...EVENT, later: true }))).toEqual(EVENT);
  for (const wrong of [
    { version: 2 },
    { number: 0 },
    { time: 'today' },
    { event: 'lost' },
    { previous: 'a' },
  ])
    expect(() => parseEvent(JSON.stringify({ ...EVENT, ...wrong }))).toThrow();
});

it('chains events by a hash of their JSON', () => {
  // printf abc | sha256sum: ba7816bf 8f01cfea 414140de 5dae2223 …
  expect(hashOfEvent('abc')).toBe(
    Buffer.from('ba7816bf8f01cfea414140de5dae2223', 'hex').toString('base64url'),
  );
  for (let i = 0; i < 200; i++) {
    const bytes = createHash('sha256').update(`${i}`).digest();
    expect(hashOfEvent(`${i}`)).toBe(bytes.toString('base64url', 0, 16));
  }
});
