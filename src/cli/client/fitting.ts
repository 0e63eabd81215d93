/** Fits text and tables into the width of a terminal. */
// `string-width` would add about 35 ms to the start of every command.
import { eastAsianWidth } from 'get-east-asian-width';

/** How to shrink a table that is too wide. Columns are named by their headers. */
export interface Layout {
  /** Columns with users' text. Their cells may be shortened. */
  readonly text: readonly string[];
  /** Columns that may be left out, the least important first. */
  readonly optional: readonly string[];
}

const GAP = '  ';
const ELLIPSIS = '…';
/** Optional columns are left out before text gets narrower than this. */
const READABLE_WIDTH = 14;

/**
 * Excludes the selector that turns a narrow symbol into a wide emoji, and the soft hyphen, which terminals
 * show.
 */
const ZERO_WIDTH = /(?![\ufe0f\u00ad])[\p{Mn}\p{Me}\p{Cf}]/u;

/** Returns the width of printable text in terminal cells. */
export function widthOf(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length;
  let width = 0;
  for (const character of text) {
    if (!ZERO_WIDTH.test(character)) width += eastAsianWidth(character.codePointAt(0)!);
  }
  return width;
}

/** Returns as many of the first characters as fit. */
function leading(characters: readonly string[], width: number): string[] {
  let left = width;
  const end = characters.findIndex((character) => (left -= widthOf(character)) < 0);
  return characters.slice(0, end < 0 ? undefined : end);
}

/** Cuts off the end. */
export function clipped(text: string, width: number): string {
  return widthOf(text) <= width ? text : leading([...text], width - 1).join('') + ELLIPSIS;
}

/** Cuts out the middle: lock names and owners often differ only at their end. */
function shortened(text: string, width: number): string {
  if (widthOf(text) <= width) return text;
  const start = leading([...text], Math.floor((width - 1) / 2)).join('');
  const end = leading([...text].reverse(), width - 1 - widthOf(start));
  return start + ELLIPSIS + end.reverse().join('');
}

/**
 * Returns the lines of a table, none wider than `width`.
 *
 * @param rows printable cells; the first row is the header
 */
export function fitted(rows: readonly (readonly string[])[], layout: Layout, width: number): string[] {
  let columns = rows[0].map((name, index) => ({
    name,
    index,
    isText: layout.text.includes(name),
    width: rows.reduce((widest, row) => Math.max(widest, widthOf(row[index])), 0),
  }));
  const totalWith = (textMax: number): number =>
    columns.reduce(
      (sum, one) => sum + GAP.length + Math.min(one.width, one.isText ? textMax : Infinity),
      -GAP.length,
    );
  for (const name of layout.optional) {
    if (totalWith(READABLE_WIDTH) > width) columns = columns.filter((one) => one.name !== name);
  }
  let textMax = Math.min(width, Math.max(...columns.map((one) => one.width)));
  while (textMax > 1 && totalWith(textMax) > width) textMax--;
  return rows.map((row) => {
    const cells = columns.map((one) => {
      const cellWidth = one.isText ? Math.min(one.width, textMax) : one.width;
      const cell = shortened(row[one.index], cellWidth);
      return cell + ' '.repeat(cellWidth - widthOf(cell));
    });
    return clipped(cells.join(GAP).trimEnd(), width);
  });
}
