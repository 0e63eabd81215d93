/** What every scenario shares: its command line, servers that end with it, and a JSON file of its results. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { processors } from '../../loadtest/report/machine.ts';
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import { type Cluster, runWithCluster } from '../../harness/servers/cluster.ts';
import { type ScenarioName, SCENARIOS } from './scenarios.ts';
import { stealFromNow } from '../../loadtest/report/steal.ts';

const steal = stealFromNow();

export function scenarioCommand(name: ScenarioName): Command {
  return new Command(name)
    .description(SCENARIOS[name][1])
    .option('--json <file>', 'write the results to this file', join('reports', 'bench', `${name}.json`));
}

/** @param command has parsed the command line */
export async function runScenario(
  command: Command,
  measure: (cluster: Cluster) => Promise<object>,
): Promise<void> {
  const options = command.opts<{ json: string }>();
  const results = await runWithCluster(command.name(), measure);
  writeResults(options.json, command.name(), { options, ...results });
}

export function writeResults(path: string, scenario: string, results: object): void {
  const context = { scenario, args: process.argv.slice(2), at: new Date().toISOString(), host: processors() };
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, JSON.stringify({ ...context, steal: steal(), ...results }, null, 1));
  say(`results: ${path}`);
}

/** Parses a numeric flag or argument. */
export function number(text: string): number {
  if (Number(text) >= 0) return Number(text);
  throw new InvalidArgumentError('Allowed: a number of 0 or more.');
}

export function numbers(text: string): number[] {
  return text === '' ? [] : text.split(',').map(number);
}

/** Returns a parser for a list of some of these names. */
export function namesAmong<N extends string>(allowed: readonly N[]): (text: string) => N[] {
  return (text) => {
    const names = text.split(',') as N[];
    if (names.every((name) => allowed.includes(name))) return names;
    throw new InvalidArgumentError(`Allowed: ${allowed.join(', ')}.`);
  };
}
