import { describe } from 'vitest';
import { releasesWith } from './stored/archives.ts';
import { opensWhole } from './stored/opens-whole.ts';

describe.each(releasesWith('s0.mdb.gz'))('data of %s in embedded shards', (release) => opensWhole(release));
