/** The output of `holdfast keys`. */
import type { Key } from '../../protocol/responses.ts';
import { aligned } from '../client/text.ts';

/** Writes results to standard output, and messages about them to standard error. */
export interface Output {
  write(line: string): void;
  say(line: string): void;
}

type Listed = Omit<Key, 'source' | 'revoked'> & Partial<Key>;
/** By heading. */
type Columns<Row> = Readonly<Record<string, (key: Row) => string>>;

/** @param more columns that stand before the comment */
export function writeKeys<Row extends Listed>(
  keys: readonly Row[],
  output: Output,
  more: Columns<Row> = {},
): void {
  const columns: Columns<Row> = {
    ID: ({ id }) => id,
    PRINCIPAL: ({ principal }) => principal,
    NAMESPACE: ({ namespace }) => namespace,
    RIGHTS: ({ rights, revoked }) => (revoked ? '(revoked)' : rights.join(',')),
    PREFIXES: ({ prefixes, revoked }) =>
      revoked ? '' : (prefixes?.map((prefix) => JSON.stringify(prefix)).join(',') ?? '(all)'),
    EXPIRES: ({ expires = 'never', expired, revoked }) =>
      revoked ? '' : `${expires}${expired ? ' (expired)' : ''}`,
    ...more,
    COMMENT: ({ comment = '' }) => comment,
  };
  const rows = keys.map((key) => Object.values(columns).map((cell) => printable(cell(key))));
  for (const line of aligned([Object.keys(columns), ...rows])) output.write(line);
}

/** Replaces control characters: a terminal would act on them, and comments may contain line feeds. */
function printable(text: string): string {
  return text.replaceAll(/\p{Cc}/gu, ' ');
}
