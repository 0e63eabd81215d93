/** A real process whose Kafka never responds. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { holdfast } from '../../cli/command.ts';
import { HttpClient } from '../../e2e/http.ts';
import { until } from '../../../harness/patience.ts';
import { startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { prepareTwoShards } from '../../two-shards.ts';

it('shows its lag, and keeps a shard with unpublished events unless the operator accepts the gap', async ({
  onTestFinished,
}) => {
  const folder = await temporaryFolder();
  const [port] = await freePorts(1);
  prepareTwoShards(join(folder.path, 'data'));
  const server = await startHoldfast({ folder: folder.path, args: ['--kafka', `127.0.0.1:${port}`] });
  onTestFinished(() => server.kill().then(() => folder.remove()));
  const apply = async (weights: number[], ...flags: string[]): ReturnType<typeof holdfast> => {
    const shards = weights.map((weight, i) => ({ name: `s${i}`, engine: 'embedded', weight }));
    await writeFile(join(folder.path, 'shards.yaml'), JSON.stringify({ shards }));
    return holdfast(['shards', 'apply', '--url', server.url, '--rate', '10000', ...flags], folder.path);
  };
  const http = new HttpClient(server.url);
  await Promise.all(Array.from({ length: 40 }, (_, i) => http.acquire(`job-${i}`)));

  expect(await apply([1, 0])).toMatchObject({ code: 0 });
  const rejected = await apply([1]);
  expect(rejected.code).toBeGreaterThan(0);
  expect(rejected.stderr).toMatch(/shard s1 has audit events that are not in Kafka yet.*--accept-audit-gap/);
  await until(async () => {
    const metrics = await (await fetch(`${server.url}/metrics`)).text();
    expect(Number(/^holdfast_audit_lag_seconds\{stage="kafka"\} (.*)$/m.exec(metrics)![1])).toBeGreaterThan(
      5,
    );
  });
  expect(await apply([1], '--accept-audit-gap')).toMatchObject({ code: 0 });
});
