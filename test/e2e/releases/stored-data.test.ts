import { describe } from 'vitest';
import { RELEASES } from '../../../harness/servers/release.ts';
import { opensWhole } from './stored/opens-whole.ts';

describe.each(RELEASES)('data of %s in embedded shards', (release) => opensWhole(release));
