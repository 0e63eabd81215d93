/** Reads and edits the files of variables that systemd, shells and Docker read. */
import { readText } from '../../platform/config/text-file.ts';
import { replaceFile } from '../../storage/owned-files.ts';
import { ASSIGNMENT, parseVariables } from '../doctor/unit.ts';
import { CommandError, Exit } from '../exit.ts';

export type Variables = Readonly<Record<string, string>>;

/** Before version 254, systemd continues a comment that ends with a backslash, and so drops the next line. */
const COMMENT = /^[ \t]*[#;][^\n]*(?<!\\)$/;
const STATEMENT = new RegExp(`${COMMENT.source}|${ASSIGNMENT.source}`, ASSIGNMENT.flags);

/** No value needs quoting, because none has a space or a quote. */
export function variablesText(variables: Variables): string {
  return Object.entries(variables)
    .map(([name, value]) => `${name}=${value}\n`)
    .join('');
}

export function variablesIn(path: string): Partial<Variables> {
  return parseVariables(readText(path, 'the file'));
}

/**
 * Returns the text in the only form that systemd reads whole: UTF-8 without a byte order mark. systemd skips a line
 * that it doesn't understand, and the service would start without that setting.
 *
 * @throws CommandError, ConfigError
 */
export function checkedVariablesText(path: string): string {
  const text = readText(path, 'the file');
  const rest = text.replaceAll(STATEMENT, (statement, name = '', _single, _double, bare = '') =>
    /^\d/.test(name) || /^['"]/.test(bare) ? statement : statement.replaceAll(/[^\n]/g, ''),
  );
  const line = rest.split('\n').findIndex((one) => /[^ \t]/.test(one));
  if (line < 0) return text;
  // The line may contain a secret.
  throw new CommandError(
    Exit.dataError,
    `${path}: systemd would misread line ${line + 1}; allowed: NAME=VALUE without export, or a comment on a line of its own`,
  );
}

/** Changes or appends these variables, and keeps every other line. */
export async function setVariables(path: string, variables: Variables): Promise<void> {
  const before = readText(path, 'the file');
  const present = parseVariables(before);
  const changed = before.replaceAll(ASSIGNMENT, (statement, name: string) =>
    Object.hasOwn(variables, name) && variables[name] !== present[name]
      ? `${name}=${variables[name]}`
      : statement,
  );
  const added = variablesText(
    Object.fromEntries(Object.entries(variables).filter(([name]) => !(name in present))),
  );
  const after = added === '' ? changed : changed.replace(/(?<=[^\n])$/, '\n') + added;
  if (after !== before) await replaceFile(path, after);
}
