/** Runs `holdfast up --observe` with shortened alert timings, and with a fake PagerDuty and Slack. */
import { spawn, type ChildProcess } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import { ROOT } from '../../../../harness/servers/holdfast.ts';
import { Up } from '../up.ts';

/** An event that PagerDuty receives. */
export interface Page {
  readonly event_action: 'trigger' | 'resolve';
  readonly dedup_key: string;
  readonly payload: { readonly summary: string; readonly custom_details: Readonly<Record<string, string>> };
}

export class Watched {
  readonly pages: Page[] = [];
  readonly messages: string[] = [];
  readonly up: Up;
  readonly url: string;
  private readonly folder: string;
  private readonly receiver: Server;
  private etcd: ChildProcess | undefined;

  constructor(folder: string, port: number) {
    this.folder = join(folder, 'up', 'observe');
    this.url = `http://127.0.0.1:${port}`;
    this.up = new Up(folder, port, ['--observe', '--full']);
    this.receiver = createServer((request, response) => {
      let body = '';
      request.setEncoding('utf8').on('data', (text: string) => (body += text));
      request.on('end', () => {
        if (request.url === '/slack') this.messages.push(body);
        else this.pages.push(JSON.parse(body) as Page);
        response.writeHead(request.url === '/slack' ? 200 : 202).end('{}');
      });
    });
  }

  async start(): Promise<void> {
    await new Promise<void>((resolve) => this.receiver.listen(0, '127.0.0.1', resolve));
    await this.up.says(`holdfast listening on ${this.url}\n`);
    for (const name of ['prometheus.yml', 'recording.yml', 'alerts.yml']) this.edit(name, shorter);
    this.edit('alerts.yml', ignoringTheMachine);
    this.edit('alertmanager.yml', (text) => this.withReceivers(shorter(text)));
    for (const name of ['prometheus', 'alertmanager']) process.kill(this.pidOf(name), 'SIGHUP');
  }

  async stop(): Promise<void> {
    this.etcd?.kill('SIGKILL');
    await this.up.stop();
    this.receiver.close();
  }

  /** Kills the shard's only etcd with SIGKILL. Returns a function that starts it again. */
  killEtcd(shard: string): () => void {
    const [, url] = new RegExp(`shard ${shard}: etcd on (\\S+)`).exec(this.up.output)!;
    const pid = readdirSync('/proc').find(
      (name) => /^\d+$/.test(name) && wordsOf(name).includes(`--listen-client-urls=${url}`),
    )!;
    const [program, ...args] = wordsOf(pid);
    process.kill(Number(pid), 'SIGKILL');
    return () => (this.etcd = spawn(program, args, { stdio: 'ignore' }));
  }

  /** Returns the current result of a Prometheus query. */
  async query(query: string): Promise<{ metric: Record<string, string>; value: [number, string] }[]> {
    const url = `${this.addressOf('prometheus')}/api/v1/query?query=${encodeURIComponent(query)}`;
    const response = (await (await fetch(url)).json()) as { error?: string; data?: { result: [] } };
    if (response.data === undefined) throw new Error(`${query}: ${response.error}`);
    return response.data.result;
  }

  /** Returns the names of the alerts that Prometheus reports as firing. */
  async firing(): Promise<string[]> {
    const alerts = await this.query('group by (alertname) (ALERTS{alertstate="firing"})');
    return alerts.map(({ metric }) => metric['alertname']).toSorted();
  }

  addressOf(name: string): string {
    return new RegExp(`^${name} \\S+: (\\S+), pid`, 'm').exec(this.up.output)![1];
  }

  private pidOf(name: string): number {
    return Number(new RegExp(`^${name} .*, pid (\\d+)$`, 'm').exec(this.up.output)![1]);
  }

  private edit(name: string, change: (text: string) => string): void {
    const path = join(this.folder, name);
    writeFileSync(path, change(readFileSync(path, 'utf8')));
  }

  /** Adds the receivers of deploy/, redirected to this test's server. */
  private withReceivers(text: string): string {
    const { port } = this.receiver.address() as AddressInfo;
    const own = `http://127.0.0.1:${port}`;
    const secrets = { pagerduty: join(this.folder, 'pagerduty'), slack: join(this.folder, 'slack') };
    writeFileSync(secrets.pagerduty, 'a-routing-key');
    writeFileSync(secrets.slack, `${own}/slack`);
    const { receivers } = parse(readFileSync(join(ROOT, 'deploy/alertmanager/alertmanager.yml'), 'utf8')) as {
      receivers: { pagerduty_configs?: object[]; slack_configs: object[] }[];
    };
    return stringify({
      ...(parse(text) as object),
      receivers: receivers.map((receiver) => ({
        ...receiver,
        ...(receiver.pagerduty_configs && {
          pagerduty_configs: receiver.pagerduty_configs.map((one) => {
            return { ...one, url: `${own}/pagerduty`, routing_key_file: secrets.pagerduty };
          }),
        }),
        slack_configs: receiver.slack_configs.map((one) => ({ ...one, api_url_file: secrets.slack })),
      })),
    });
  }
}

/** These alerts rightly fire when the test's machine is slow or full. alerts.promtool.yml tests their thresholds. */
const ABOUT_THE_MACHINE = /(Slow|Behind|Overloaded|Full)$/;

/** Lets those alerts fire only while a shard is down, when the ones that page must be inhibited. */
function ignoringTheMachine(text: string): string {
  const file = parse(text) as { groups: { rules: { alert: string; expr: string }[] }[] };
  for (const rule of file.groups.flatMap(({ rules }) => rules))
    if (ABOUT_THE_MACHINE.test(rule.alert)) rule.expr = `(${rule.expr}) and on () up{job="etcd"} == 0`;
  return stringify(file);
}

/** Runs all timings 15 times faster, which keeps their order, and shortens the lookback windows even more. */
function shorter(text: string): string {
  return text
    .replaceAll(/\[\d+m\]/g, '[3s]')
    .replaceAll('keep_firing_for: 6m', 'keep_firing_for: 4s')
    .replaceAll(
      /(?<!firing_)(for|group_wait|group_interval): (\d+)([sm])$/gm,
      (_, name: string, count: string, unit: string) => {
        const seconds = Number(count) * (unit === 'm' ? 60 : 1);
        return `${name}: ${Math.round((seconds / 15) * 1_000)}ms`;
      },
    )
    .replaceAll(/(scrape|evaluation)_interval: \w+$/gm, '$1_interval: 500ms');
}

/** Returns the command line of a process, or nothing if the process has ended. */
function wordsOf(pid: string): string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0').slice(0, -1);
  } catch {
    return [];
  }
}
