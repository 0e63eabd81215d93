/** Tables and sizes, for the terminal and for documents. */

/** Pads each column to its widest cell, with two spaces between columns. The first row is the header. */
export function aligned(cells: readonly (readonly string[])[]): string {
  const widths = cells[0].map((_, column) => Math.max(...cells.map((row) => row[column].length)));
  const line = (row: readonly string[]): string => row.map((cell, i) => cell.padEnd(widths[i])).join('  ');
  return cells.map((row) => line(row).trimEnd()).join('\n');
}

export function mebibytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(0)} MiB`;
}

/** "66,667", or a dash for NaN. */
export function whole(value: number): string {
  return Number.isNaN(value) ? '–' : Math.round(value).toLocaleString('en-US');
}

/** Two decimals below 10, one below 100, and none above. */
export function digits(value: number): string {
  return value < 100 ? value.toFixed(value < 10 ? 2 : 1) : whole(value);
}

/** Uses enough digits that a small share is not printed as 0. */
export function percent(part: number): string {
  const value = part * 100;
  if (Number.isNaN(value)) return '–';
  return `${value > 0 && value < 0.01 ? value.toPrecision(1) : Number(value.toFixed(2))} %`;
}

/** The first row is the header. */
export function markdownTable([head, ...rows]: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return [head, head.map(() => '---'), ...rows].map(line).join('\n');
}
