/**
 * `npm run bench:panels`: draws the dashboard panels of a running service as SVG, for use without Grafana.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { drawGraph, drawTable, readPanels } from './draw.ts';
import { runScenario, scenarioCommand } from '../../runner/scenario.ts';

const command = scenarioCommand('panels')
  .option(
    '--prometheus <url>',
    'URL of the Prometheus that `holdfast up --observe` starts',
    'http://127.0.0.1:9090',
  )
  .option('--url <url>', 'URL of Holdfast', 'http://127.0.0.1:7420')
  .option('--minutes <number>', 'time range to draw', '5')
  .option('--window <duration>', 'window for rates: four times the scrape interval', '40s')
  .option('--out <folder>', 'output folder', 'reports/panels')
  .parse();
const { prometheus, url, minutes, window, out } = command.opts<Record<string, string>>();

mkdirSync(out, { recursive: true });
const to = Date.now() / 1_000;
const span = { prometheus, from: to - Number(minutes) * 60, to, window };
await runScenario(command, async () => {
  const panels = readPanels();
  for (const panel of panels) {
    const name = panel.title.toLowerCase().replaceAll(/[^a-z0-9]+/g, '-');
    const picture = await (panel.type === 'table' ? drawTable(panel, url) : drawGraph(panel, span));
    writeFileSync(join(out, `${name}.svg`), picture);
    process.stdout.write(`${join(out, name)}.svg\n`);
  }
  return { panels: panels.map(({ title }) => title) };
});
