/**
 * Reads all YAML configuration files as plain objects. Every problem with a file
 * becomes a `ConfigError` that names it.
 */
import { accessSync, constants, statSync } from 'node:fs';
import { type Document, parseDocument } from 'yaml';
import type { ZodError } from 'zod';
import { ConfigError, shown, shownContent, shownSetting } from './error.ts';
import { isSecretSetting, redactMissingPath } from './redact.ts';
import { readText } from './text-file.ts';

/**
 * @param what the kind of file, for messages ("the shards file")
 * @throws ConfigError
 */
export function readYaml(path: string, what: string): unknown {
  return plainValue(parseYaml(readText(path, what), path, what), path, what);
}

/** Parses with comments, for editing the file. Throws ConfigError. */
export function parseYaml(text: string, path: string, what: string): Document.Parsed {
  const document = parseDocument(text, {
    prettyErrors: true,
    uniqueKeys: true,
    stringKeys: true,
    merge: true,
    // `silent` would ignore a second document in the file.
    logLevel: 'error',
  });
  const mistake = document.errors[0];
  if (mistake !== undefined) {
    // The first line has the error and its position. The other lines quote the source.
    const [line] = mistake.message.split('\n');
    if (mistake.code === 'MULTIPLE_DOCS') {
      throw new ConfigError(
        `${path}: ${what} has several documents; allowed: one, without a line --- inside`,
      );
    }
    throw new ConfigError(`${path}: ${what} is not valid YAML: ${withoutSource(line!)}${copyMistake(text)}`);
  }
  return document;
}

/** The parser quotes the source after a colon or a tag's `!`. An unquoted password that begins with `*` or `|` ends up there. */
function withoutSource(message: string): string {
  return message.replace(/:$/, '').replace(/(?:: | !).*?(?= at line \d+, column \d+$|$)/, '');
}

/** What text copied from web pages may contain, and the parser's message does not name. */
const COPY_MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/\u00a0/, 'has a no-break space'],
  [/^```/m, 'is a Markdown code fence'],
];

function copyMistake(text: string): string {
  for (const [pattern, description] of COPY_MISTAKES) {
    const at = text.search(pattern);
    if (at >= 0) return ` (line ${text.slice(0, at).split('\n').length} ${description})`;
  }
  return '';
}

/** Throws ConfigError for unresolved aliases, and for nested aliases that would fill the memory. */
export function plainValue(document: Document, path: string, what: string): unknown {
  try {
    return document.toJS({ maxAliasCount: 100 }) as unknown;
  } catch (error) {
    throw new ConfigError(`${path}: ${what} is not valid YAML: ${withoutSource((error as Error).message)}`);
  }
}

/**
 * Throws if `path` is not a file that this process can read. `setting` is the
 * setting that names the file.
 */
export function checkReadable(path: string, setting: string): void {
  let reason: string;
  try {
    if (statSync(path).isFile()) {
      accessSync(path, constants.R_OK);
      return;
    }
    reason = 'is not a file';
  } catch (error) {
    reason = `cannot be read: ${(error as NodeJS.ErrnoException).code ?? (error as Error).message}`;
  }
  const safePath = isSecretSetting(setting) ? redactMissingPath(path) : path;
  throw new ConfigError(`${setting} is ${shown(safePath)}, which ${reason}; allowed: a readable file`);
}

/** Formats zod's first error like all other messages. The messages of the schemas say what is allowed. */
export function configErrorOf(error: ZodError, where: string, value: unknown): ConfigError {
  const issue = error.issues[0]!;
  const at = pointer(issue.path);
  if (issue.code === 'unrecognized_keys') {
    const name = pointer([...issue.path, issue.keys[0]!]);
    return new ConfigError(`${where}: ${name} is not a setting; allowed: ${issue.message}`);
  }
  let wrong = value;
  for (const step of issue.path) {
    // If a list was written as one string, show the whole string. Indexing it would give a single character.
    if (typeof wrong !== 'string') wrong = (wrong as Record<PropertyKey, unknown> | undefined)?.[step];
  }
  const setting = at === '' ? `the content is ${shownContent(wrong)}` : `${at} is ${shownSetting(at, wrong)}`;
  return new ConfigError(`${where}: ${setting}; allowed: ${issue.message}${quotes(issue, wrong)}`);
}

/**
 * YAML reads `12345` as a number and `"12345"` as a string, so the message says when quoting is the problem.
 */
function quotes(issue: ZodError['issues'][number], value: unknown): string {
  if (issue.code !== 'invalid_type') return '';
  if (issue.expected === 'string' && ['number', 'boolean'].includes(typeof value)) return ', in quotes';
  const isNumber = issue.expected === 'number' || issue.expected === 'int';
  return isNumber && typeof value === 'string' && Number.isFinite(Number(value)) ? ', without quotes' : '';
}

/** Formats a path such as `shards[1].weight`, and quotes unusual keys. */
function pointer(path: readonly PropertyKey[]): string {
  let text = '';
  for (const step of path) {
    if (typeof step === 'number') text += `[${step}]`;
    else {
      const word = String(step);
      const plain = /^[\w-]{1,31}$/.test(word) ? word : shown(word);
      text += text === '' ? plain : `.${plain}`;
    }
  }
  return text;
}
