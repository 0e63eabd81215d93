/** Kills a process with SIGKILL during commits. All acknowledged commits must be there, without gaps. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { chainEntry, JOURNAL, TERM } from './chain.ts';
import { compileScript, type Script } from './compile.ts';
import { useFolder } from '../../folder.ts';

const KILLS = 20;

let committer: Script;
const folder = useFolder();

beforeAll(() => {
  committer = compileScript('committer');
});
afterAll(() => {
  committer.remove();
});

/** Kills a process `ms` after its first commit. Resolves with the seq of the last acknowledged commit. */
async function commitUntilKilled(ms: number): Promise<number> {
  const child = spawn(process.execPath, [committer.path, folder], { stdio: ['ignore', 'pipe', 'pipe'] });
  let stderr = '';
  child.stderr.on('data', (text) => (stderr += text));
  let acknowledged = 0;
  let timer: NodeJS.Timeout | undefined;
  const lines = createInterface(child.stdout);
  lines.on('line', (line) => {
    acknowledged = Number(line);
    timer ??= setTimeout(() => child.kill('SIGKILL'), ms);
  });
  const [, signal] = (await once(child, 'close')) as [number | null, string | null];
  clearTimeout(timer);
  expect(signal, stderr).toBe('SIGKILL');
  return acknowledged;
}

/** Reads all commits. Resolves with the seq of the last one. */
async function checkChain(): Promise<number> {
  const store = openEmbeddedStore({ name: 's0', folder });
  try {
    const last = Number(Buffer.from((await store.get(TERM))!.value).toString());
    let seq = 0;
    let from = JOURNAL;
    for (let more = true; more;) {
      const page = await store.range(from, 'journal/u', { limit: 500 });
      for (const { key, value, modRevision } of page.entries) {
        seq++;
        expect(key).toBe(JOURNAL + String(seq).padStart(12, '0'));
        expect(Buffer.compare(value, chainEntry(seq)), `entry ${seq}`).toBe(0);
        expect(modRevision).toBe(seq + 1);
        from = `${key}\0`;
      }
      more = page.more;
    }
    expect(seq).toBe(last);
    expect((await store.status()).revision).toBe(last + 1);
    return last;
  } finally {
    await store.close();
  }
}

describe('an embedded shard whose process is killed', () => {
  it(`keeps every acknowledged commit, ${KILLS} times`, async () => {
    let before = 0;
    for (let kill = 0; kill < KILLS; kill++) {
      const acknowledged = await commitUntilKilled(5 + ((kill * 37) % 120));
      expect(acknowledged).toBeGreaterThan(before);
      const committed = await checkChain();
      // One more commit may have been in progress.
      expect([acknowledged, acknowledged + 1]).toContain(committed);
      before = committed;
    }
  });
});
