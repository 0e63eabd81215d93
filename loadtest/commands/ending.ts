/** How the commands end: their JSON result, their errors and their exit code. */
import { accessSync, constants, existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { CommandError, ignoreOutputErrors, watchOutput } from '../../src/cli/exit.ts';
import { ConfigError, EXIT_CONFIG } from '../../src/platform/config/error.ts';
import { redact } from '../../src/platform/config/redact.ts';
import { say } from '../report/terminal.ts';

/** @param work returns the exit code */
export async function runCommand(name: string, work: () => Promise<number>): Promise<void> {
  // Ctrl-C also ends the reader of a pipe, while the driver still has locks to release.
  ignoreOutputErrors();
  watchOutput({ onlyPrints: false });
  try {
    process.exitCode = await work();
  } catch (error) {
    say(`${name}: ${redact(error instanceof Error ? error.message : String(error))}`);
    process.exit(
      error instanceof CommandError ? error.exitCode : error instanceof ConfigError ? EXIT_CONFIG : 1,
    );
  }
}

/** Fails before the load, instead of losing its result. */
export function prepareOutput(path: string | undefined): void {
  if (path === undefined || path === '-') return;
  try {
    mkdirSync(dirname(path), { recursive: true });
    accessSync(existsSync(path) ? path : dirname(path), constants.W_OK);
  } catch (error) {
    throw new ConfigError(`${path} cannot be written: ${(error as Error).message}`);
  }
}

/** With `--json -`, the result replaces the text, as one line that `--merge` also finds in a log. */
export function printResult(text: string, result: object, json: string | undefined): void {
  process.stdout.write(`${json === '-' ? JSON.stringify(result) : text}\n`);
  if (json !== undefined && json !== '-') writeFileSync(json, JSON.stringify(result, null, 2));
}
