import { describe, expect, it } from 'vitest';
import { READABLE_FORMATS, writableFormats } from '../../../src/storage/slots/formats.ts';

describe('what may be written', () => {
  const next = {
    journal: READABLE_FORMATS.journal + 1,
    checkpoint: READABLE_FORMATS.checkpoint + 1,
    records: READABLE_FORMATS.records + 1,
    moves: READABLE_FORMATS.moves + 1,
    forwards: READABLE_FORMATS.forwards + 1,
    lost: READABLE_FORMATS.lost + 1,
    ttls: READABLE_FORMATS.ttls + 1,
    claims: READABLE_FORMATS.claims + 1,
    groups: READABLE_FORMATS.groups + 1,
    placement: READABLE_FORMATS.placement + 1,
    sessions: READABLE_FORMATS.sessions + 1,
  };

  it('is what this version reads, if no other term lives or all read newer formats', () => {
    expect(writableFormats([])).toEqual(READABLE_FORMATS);
    expect(writableFormats([{ formats: next }, { formats: READABLE_FORMATS }])).toEqual(READABLE_FORMATS);
  });

  it('is what each living term reads, format by format', () => {
    const old = { ...READABLE_FORMATS, journal: 0 };
    const older = { ...READABLE_FORMATS, checkpoint: 0 };
    expect(writableFormats([{ formats: old }, { formats: next }, { formats: older }])).toEqual({
      ...READABLE_FORMATS,
      journal: 0,
      checkpoint: 0,
    });
  });

  it('is the first version of each format while a term lives that lists no formats', () => {
    expect(writableFormats([{ formats: next }, {}])).toEqual({
      journal: 1,
      checkpoint: 1,
      records: 1,
      moves: 0,
      forwards: 0,
      lost: 0,
      ttls: 0,
      claims: 1,
      groups: 0,
      placement: 0,
      sessions: 0,
    });
  });

  it('has no permits or downgrades while a term lives whose formats lack claims', () => {
    const { claims: _, ...formats } = READABLE_FORMATS;
    expect(writableFormats([{ formats }, { formats: next }]).claims).toBe(1);
  });
});
