/** The packed chart in a guest's cluster, installed as docs/operating/kubernetes.md says, and a client beside it. */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, expect } from 'vitest';
import { parse, stringify } from 'yaml';
import { FILES, packChart, VERSION } from '../../../../tools/release/pack.ts';
import { until } from '../../../../harness/patience.ts';
import { ROOT } from '../../../../harness/servers/holdfast.ts';
import { provideTool } from '../../../../harness/servers/programs/table.ts';
import { commandsOf } from '../../../../harness/guide.ts';
import { Cluster } from './cluster.ts';
import { type Guest, SLOWLY } from './guest.ts';
import { splitAt, useGuest } from './part.ts';

const [PREPARE, INSTALL] = splitAt(commandsOf('kubernetes', 'Install with Helm')[0], 'helm install');
const DEFAULTS = parse(readFileSync(join(ROOT, 'deploy/helm/values.yaml'), 'utf8'));
const IMAGE = `${DEFAULTS.image.repository}:${VERSION}`;
/** The node has one core. */
export const SMALL = { resources: { requests: { cpu: '50m', memory: '64Mi' } } };

export class Chart {
  readonly guest: Guest;
  readonly valuesFile: string;
  apiKey = '';
  url = '';
  private readonly cluster: Cluster;
  private keptToken = 0;

  /** Registers the hooks of a part, so call it at the top of its file. */
  constructor(part: string) {
    this.guest = useGuest(part, () =>
      this.shell(
        'k get pods,events; k logs --prefix --tail 30 --ignore-errors --selector app.kubernetes.io/name',
      ),
    );
    this.valuesFile = join(this.guest.folder, 'my-values.yaml');
    this.cluster = new Cluster(this.guest);
    afterAll(() => this.cluster.stop());
  }

  readonly shell = (script: string): Promise<string> =>
    this.guest.onHost(
      `k() { kubectl --namespace holdfast "$@"; }\n${script.replaceAll('deploy/helm', FILES.chart)}`,
    );

  readonly lock = (name: string, body?: object): Promise<any> =>
    until(() => this.guest.request(`${this.url}/v1/locks/${name}`, body, this.apiKey), SLOWLY);

  async startCluster(): Promise<void> {
    const { folder, hostEnvironment } = this.guest;
    const { path: helm } = await provideTool('helm');
    await packChart(folder, folder, helm);
    hostEnvironment['PATH'] = `${dirname(helm)}:${process.env['PATH']}`;
    const { repository, tag } = DEFAULTS.etcd.image;
    await this.cluster.start([IMAGE, `${repository}:${tag}`]);
  }

  async install(values: object, etcdValues: object): Promise<void> {
    const { shell, valuesFile } = this;
    [this.apiKey] = /hf_\S+/.exec(await shell(`ln -s '${ROOT}/dist' dist\n${PREPARE}`))!;
    const { image, etcd } = parse(readFileSync(valuesFile, 'utf8'));
    writeFileSync(
      valuesFile,
      stringify({ ...SMALL, image, tls: { enabled: false }, etcd: { ...etcd, ...etcdValues }, ...values }),
    );
    // An emulated clock lags, so the new certificates would not be valid yet.
    await this.guest.run(`date --set @${Math.ceil(Date.now() / 1_000)}`);
    await shell(INSTALL);
    this.url = `http://${await shell('k get service holdfast --output jsonpath={.spec.clusterIP}')}:7420`;
  }

  /** Starts the pod `client`, and returns when it holds the lock `kept`. */
  async startClient(): Promise<void> {
    await this.settled();
    await this.shell(`k run client --image ${IMAGE} --restart Never --labels app.kubernetes.io/name=client \\
      --env HOLDFAST_URL=http://holdfast:7420 --env HOLDFAST_API_KEY=${this.apiKey} -- run kept --ttl 30s -- sleep infinity`);
    const tokenOnceHeld = async (): Promise<number | false> => {
      expect(await this.clientPhase(), "the client's pod has ended").toMatch(/^(Pending|Running)$/);
      return (await this.lock('kept')).holders[0]?.fencingToken ?? false;
    };
    this.keptToken = await until(tokenOnceHeld, { ...SLOWLY, failFast: true });
  }

  /** In an emulated guest, terms can keep ending for minutes after all pods are ready. */
  private async settled(): Promise<void> {
    await this.shell(`k exec deployment/holdfast -- node /holdfast/dist/cli/main.js wait \\
      --url http://holdfast:7420 --api-key ${this.apiKey} --timeout ${SLOWLY.timeout}ms`);
  }

  private clientPhase(): Promise<string> {
    return this.shell('k get pod client --output jsonpath={.status.phase}');
  }

  /** Returns the pods' names once they are ready, and none is left of `replaced`, not even a terminating one. */
  readyPods(app: string, count: number, replaced: readonly string[] = []): Promise<string[]> {
    return until(
      async () => {
        const rows = (
          await this.shell(`k get pods --no-headers --selector app.kubernetes.io/name=${app}`)
        ).split('\n');
        expect(rows).toEqual(Array(count).fill(expect.stringMatching(/ 1\/1 +Running /)));
        const names = rows.map((row) => row.split(' ')[0]);
        return !names.some((name) => replaced.includes(name)) && names;
      },
      { ...SLOWLY, interval: 10_000 },
    );
  }

  /** Waits for a renewal, because a lock outlives a lost client by its TTL. `holdfast run` ends at a loss. */
  async expectLockKept(): Promise<void> {
    let leftMs = Infinity;
    const isRenewed = async (): Promise<boolean> => {
      const { holders } = await this.lock('kept');
      expect(holders).toMatchObject([{ fencingToken: this.keptToken }]);
      const beforeMs = leftMs;
      leftMs = holders[0].expiresInMs;
      return leftMs > beforeMs;
    };
    await until(isRenewed, { ...SLOWLY, failFast: true });
    expect(await this.clientPhase()).toBe('Running');
  }
}
