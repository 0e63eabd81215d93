/**
 * Follows "Replacing the cluster key" of docs/operating/kubernetes.md with processes for pods. As in the
 * Deployment, a new pod starts first, and an old one stops only when the new one is ready.
 */
import { mkdirSync, mkdtempSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { Holdfast } from '../../../src/client/index.ts';
import { HttpClient } from '../http.ts';
import { Stage } from '../stores.ts';
import { until } from '../../../harness/patience.ts';
import { LONG_FAILURE_TIMEOUT } from '../../../harness/servers/failure-timeout.ts';
import type { HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { slotsOwnedIn } from '../../../harness/servers/processes.ts';

const [OLD_KEY, NEW_KEY] = ['the old key of the cluster', 'the new key of the cluster'];

/** Updates a secret's volume as the kubelet does: by replacing the link to its folder. */
function project(volume: string, key: string): void {
  const contents = mkdtempSync(join(volume, '..version-'));
  writeFileSync(join(contents, 'cluster-key'), key);
  symlinkSync(contents, join(volume, '..next'));
  renameSync(join(volume, '..next'), join(volume, '..data'));
}

const get = ({ url }: HoldfastServer, path: string) => new HttpClient(url).call('GET', path);
const slotsOf = async (pod: HoldfastServer): Promise<number> =>
  slotsOwnedIn((await get(pod, '/metrics')).body);
const joined = (pod: HoldfastServer): Promise<true> =>
  until(async () => (await get(pod, '/readyz')).status === 200 && (await slotsOf(pod)) > 500);

test.skipIf(etcdMissing)(
  'a rollout with a new cluster key waits for the kubelet, and loses no lock',
  async () => {
    const stage = new Stage('etcd', [1]);
    onTestFinished(() => stage.close());
    await stage.open();
    const ports = await freePorts(6);
    const volumes = ports.map((port) => join(stage.folder, `secret-${port}`));
    const pods: HoldfastServer[] = [];
    const startPod = async (key: string): Promise<HoldfastServer> => {
      const [port, volume] = [ports[pods.length], volumes[pods.length]];
      mkdirSync(volume);
      project(volume, key);
      symlinkSync('..data/cluster-key', join(volume, 'cluster-key'));
      const args = ['--workers', '1', '--cluster-key', join(volume, 'cluster-key')];
      const pod = await stage.spawn({ port, args, env: LONG_FAILURE_TIMEOUT });
      pods.push(pod);
      return pod;
    };
    for (let i = 0; i < 3; i++) await joined(await startPod(OLD_KEY));

    const client = new Holdfast({ url: ports.map((port) => `http://127.0.0.1:${port}`) });
    onTestFinished(() => client.close({ release: false }));
    const locks = await Promise.all(
      Array.from({ length: 40 }, (_, i) => client.acquire(`held-${i}`, { ttlMs: 15_000 })),
    );
    const expectServing = async (serving: readonly HoldfastServer[]): Promise<void> => {
      for (const pod of serving) {
        expect((await get(pod, '/readyz')).status).toBe(200);
        for (const { name, fencingToken } of locks)
          expect((await new HttpClient(pod.url).verify(name, { fencingToken })).body).toMatchObject({
            current: true,
          });
      }
    };

    const first = await startPod(NEW_KEY);
    for (let i = 0; i < 3; i++) {
      await until(async () => {
        const { processes, cutOff } = (await get(first, '/v1/cluster')).body;
        expect(processes.filter(({ link }: { link?: string }) => link === 'up')).toHaveLength(i);
        expect(cutOff).toContain('the cluster keys differ');
      });
      await expectServing(pods.slice(0, 3));
      expect([(await get(first, '/readyz')).status, await slotsOf(first)]).toEqual([503, 0]);
      project(volumes[i], NEW_KEY);
    }
    for (let i = 0; i < 3; i++) {
      await joined(i === 0 ? first : await startPod(NEW_KEY));
      expect(await pods[i].stop()).toMatchObject({ code: 0 });
      await expectServing(pods.slice(i + 1));
    }
    expect(locks.filter(({ signal }) => signal.aborted)).toEqual([]);
    for (const { output } of pods) expect(output).not.toContain('evicted a process');
  },
);
