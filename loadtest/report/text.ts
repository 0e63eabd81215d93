/** Tables and sizes, for the terminal and for documents. */

/**
 * Pads each column to its widest cell, with two spaces between columns. The first row is the header.
 *
 * @param counts returns false for a cell that may overflow its column
 */
export function aligned(
  cells: readonly (readonly string[])[],
  counts: (row: readonly string[], column: number) => boolean = () => true,
): string {
  const widths = cells[0].map((_, column) =>
    Math.max(...cells.map((row) => (counts(row, column) ? row[column].length : 0))),
  );
  const line = (row: readonly string[]): string => row.map((cell, i) => cell.padEnd(widths[i])).join('  ');
  return cells.map((row) => line(row).trimEnd()).join('\n');
}

export function mebibytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(0)} MiB`;
}

/** A row of a Markdown table. */
export function markdownRow(cells: readonly string[]): string {
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
}
