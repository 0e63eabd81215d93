/** Progress and messages on standard error. A terminal gets one progress line, and a log gets every one. */
import { printable } from '../../src/cli/client/text.ts';

const CLEAR_LINE = '\r\u001b[K';
const COLUMNS_DEFAULT = 80;
let isShown = false;

export function showProgress(line: string): void {
  const { stderr } = process;
  if (!stderr.isTTY) return say(line);
  // A line that wraps could not be overwritten.
  stderr.write(CLEAR_LINE + line.slice(0, (stderr.columns || COLUMNS_DEFAULT) - 1));
  isShown = true;
}

export function clearProgress(): void {
  if (isShown) process.stderr.write(CLEAR_LINE);
  isShown = false;
}

export function say(message: string): void {
  clearProgress();
  process.stderr.write(`${printable(message)}\n`);
}

export function warn(message: string): void {
  say(`warning: ${message}`);
}
