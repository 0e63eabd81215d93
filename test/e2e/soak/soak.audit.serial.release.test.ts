import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { kafkaMissing } from '../../servers/missing/kafka.ts';
import { postgresMissing } from '../../servers/missing/postgres.ts';

/** The load, the start of all servers, and checks that may each wait for three TTLs. */
const SOAK_MS = 480_000;

test.skipIf(etcdMissing || kafkaMissing || postgresMissing)(
  'the recommended deployment keeps its promises through every kind of event',
  async ({ signal }) => {
    const args = [join(ROOT, 'test/e2e/soak/main.ts'), '--minutes', '1.5', '--seed', '1'];
    const child = spawn(process.execPath, args, { signal });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
    const [code] = await once(child, 'close');
    expect(code, output).toBe(0);
    expect(output).toContain('every promise was kept');
  },
  SOAK_MS,
);
