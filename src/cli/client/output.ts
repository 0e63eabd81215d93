/**
 * Output for people and for programs: a table with colours in a terminal, tab-separated cells otherwise, or
 * JSON.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { styleText } from 'node:util';
import { fitted, type Layout } from './fitting.ts';
import { aligned, printable } from './text.ts';

export type Row = readonly string[];

export interface Table {
  readonly header: Row;
  readonly rows: readonly Row[];
  /** Without a layout, cells are never shortened, and the terminal wraps long lines. */
  readonly layout?: Layout;
}

export function isTerminal(): boolean {
  return process.stdout.isTTY;
}

/** A terminal that does not know its size reports 0. */
export function terminalWidth(): number {
  return process.stdout.columns || 80;
}

export function writeJson(value: unknown): void {
  process.stdout.write(`${JSON.stringify(value)}\n`);
}

/** Prints a message only in a terminal, so that scripts don't see it. */
export function printHint(message: string): void {
  if (process.stderr.isTTY) process.stderr.write(`${message}\n`);
}

export function writeTable(table: Table): void {
  process.stdout.write(textOf(table));
}

export function textOf({ header, rows, layout }: Table): string {
  if (!isTerminal()) return rows.map((row) => `${row.map(printable).join('\t')}\n`).join('');
  const cells = [header, ...rows].map((row) => row.map(printable));
  const lines = layout === undefined ? aligned(cells) : fitted(cells, layout, terminalWidth());
  // `hasColors` respects NO_COLOR and the terminal's capabilities.
  const hasColors = process.stdout.hasColors();
  return lines.map((line, i) => `${i === 0 && hasColors ? styleText('bold', line) : line}\n`).join('');
}

/** Ends the process once everything has been written. */
export async function exitWith(code: number): Promise<never> {
  await new Promise<void>((resolve) => process.stdout.write('', () => resolve()));
  // The stream reports an error after it has called back.
  await nextTurn();
  process.exit(code);
}
