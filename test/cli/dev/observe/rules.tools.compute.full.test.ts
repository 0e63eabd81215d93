/** The alerts of deploy/, checked by the tools of Prometheus and Alertmanager. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { provideProgram, type ProgramName } from '../../../../src/cli/dev/programs/table.ts';
import { ROOT } from '../../../../harness/servers/holdfast.ts';
import { useFolder } from '../../../folder.ts';
import { prometheusMissing } from '../../../servers/missing/prometheus.ts';

interface Alert {
  readonly alert: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly runbook: string };
}

const folder = useFolder();
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const { groups } = parse(read('deploy/prometheus/alerts.yml')) as { groups: { rules: Alert[] }[] };
const alerts = groups.flatMap((group) => group.rules);

async function tool(name: ProgramName, ...args: string[]): Promise<string> {
  const { path } = await provideProgram(name);
  const { stdout, stderr } = await promisify(execFile)(path, args, { cwd: ROOT });
  return `${stdout}${stderr}`;
}

it('has a runbook section for each alert', () => {
  const headings = read('docs/operating/alerts.md').match(/^### \w+$/gm)!;
  expect(alerts.length).toBeGreaterThan(10);
  for (const { alert, annotations } of alerts) {
    expect(annotations.runbook).toBe(`docs/operating/alerts.md#${alert.toLowerCase()}`);
    expect(headings).toContain(`### ${alert}`);
  }
});

describe.skipIf(prometheusMissing)('the tools find nothing wrong with', () => {
  it('the configuration and rules of Prometheus', async () => {
    expect(await tool('promtool', 'check', 'config', 'deploy/prometheus/prometheus.yml')).toContain(
      'SUCCESS',
    );
  });

  it('when alerts fire, and clear', async () => {
    const tests = read('test/cli/dev/observe/alerts.promtool.yml');
    for (const { alert } of alerts) expect(tests).toContain(alert);
    expect(await tool('promtool', 'test', 'rules', 'test/cli/dev/observe/alerts.promtool.yml')).toContain(
      'SUCCESS',
    );
  });

  it('the panels of errors: they show 0 when all is well, but nothing without a server', async () => {
    const { panels } = JSON.parse(read('deploy/grafana/dashboards/service.json'));
    const cases = (panels as any[])
      .filter(({ title }) => /error|rejections|evictions/i.test(title))
      .map(({ targets }) => `sum(${targets[0].expr.replaceAll('$__rate_interval', '2m')})`)
      .flatMap((expr) => [
        { expr, eval_time: '5m', exp_samples: [{ labels: '{}', value: 0 }] },
        { expr, eval_time: '20m', exp_samples: [] },
      ]);
    expect(cases).toHaveLength(12);
    const series = [{ series: 'holdfast_sockets{job="holdfast", instance="p0"}', values: '3x5' }];
    const file = join(folder, 'panels.yml');
    writeFileSync(
      file,
      JSON.stringify({ tests: [{ interval: '1m', input_series: series, promql_expr_test: cases }] }),
    );
    expect(await tool('promtool', 'test', 'rules', file)).toContain('SUCCESS');
  });

  it('the routes of Alertmanager: only critical alerts page somebody', async () => {
    const config = 'deploy/alertmanager/alertmanager.yml';
    expect(await tool('amtool', 'check-config', config)).toContain('SUCCESS');
    for (const severity of ['critical', 'warning']) {
      const receiver = await tool(
        'amtool',
        'config',
        'routes',
        'test',
        `--config.file=${config}`,
        `severity=${severity}`,
      );
      expect(receiver.split('\n')[0]).toBe(severity === 'critical' ? 'pagerduty-and-slack' : 'slack');
    }
    expect(new Set(alerts.map(({ labels }) => labels.severity))).toEqual(new Set(['critical', 'warning']));
  });
});
