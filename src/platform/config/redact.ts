/**
 * Keeps secrets out of messages. Configuration errors, the output of failed commands, every log line, and
 * errors that quote a request all pass through this module.
 *
 * A secret is recognized by its form, even if truncated or mistyped, or by the name of the setting or field
 * that holds it.
 */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';

const HIDDEN = '***';

/** Placeholders for a login or port in help texts, which must not be redacted. */
const PLACEHOLDER = String.raw`(?:\[?user:password@|host\[?:port\b)`;
const SCHEME = String.raw`\b(?!file:)[a-z][\w+.-]{1,30}(?::\/{1,3}|\/\/)`;
const SECRET_WORD = String.raw`(?:password|passwd|pwd|secret|token|api[_-]?key|access[_-]?key|signature)`;
/**
 * Also matches keys that are truncated or have stray characters or wrong separators. All-lowercase names
 * don't match.
 */
const API_KEY =
  /(?:[hH][fF]_[a-zA-Z0-9]{1,40}_(?=[\w-]{8})[a-z_-]{0,43}[A-Z0-9]|\b[hH][fF][\w-]{48})[^\s"',;]*/g;

/** Applied in order. Repetitions are bounded where a long string could make the search quadratic. */
const PATTERNS: readonly (readonly [RegExp, string])[] = [
  // A private key in PEM, and PEM in base64 as in a Kubernetes secret.
  [/-{0,5}BEGIN [A-Z ]{0,30}PRIVATE KEY[^]*?(?:END [A-Z ]{0,30}PRIVATE KEY-*|$)/g, HIDDEN],
  [/LS0tLS1CRUdJTi[\w+/=]*/g, HIDDEN],
  // An API key, and an access token.
  [API_KEY, `hf_${HIDDEN}`],
  [/\beyJ[\w-]{8,}(?:\.[\w-]*){0,4}/g, HIDDEN],
  [/\b(bearer|basic)([ .]+)(?=[\w.~+/=-]{16})(?![a-z.-]+(?![\w~+/=]))[\w.~+/=-]+/gi, `$1$2${HIDDEN}`],
  // Credentials in a URL, in an address without a scheme, and in a URL whose @ is missing.
  [new RegExp(String.raw`(${SCHEME})(?![/*]|${PLACEHOLDER})\S{1,1024}@`, 'gi'), `$1${HIDDEN}@`],
  [
    new RegExp(
      String.raw`(?<=^|[\s"'=,/])(?!file:|${PLACEHOLDER}|${SCHEME})[\w.%-]{0,128}:[^\s"']{1,256}@`,
      'gi',
    ),
    `${HIDDEN}@`,
  ],
  [
    new RegExp(
      String.raw`(${SCHEME}(?!${PLACEHOLDER})[\w.%-]{0,128}:)(?!\d{1,5}(?!\w)|[$<*])[^\s"',]+`,
      'gi',
    ),
    `$1${HIDDEN}`,
  ],
  // A parameter of a query or a connection string, and a member of JSON.
  [new RegExp(String.raw`(${SECRET_WORD}(?:=|:(?![\s/])))(?:'[^']*'|[^\s"'&]+)`, 'gi'), `$1${HIDDEN}`],
  [new RegExp(String.raw`(${SECRET_WORD}": ?")(?:[^"\\]|\\.)+`, 'gi'), `$1${HIDDEN}`],
];

/** Fields whose value is always secret. Redis clients attach the `args` of AUTH to their errors. */
const SECRET_FIELD =
  /^(?:args|auth|authorization|cookie|pass|sessionId)$|(?:password|passwd|secret|(?:api|access|private|cluster)_?key|(?<!fencing)token)$/i;
/** Settings that name a file with a secret, and may have been given the secret itself. */
const SECRET_SETTING = /(?:cluster[-_]key|kafka[-_]login|password[-_]?file|\bauth)$/i;
const EXTENSION = /\.(?:key|pem|txt|ya?ml|json)$/;
/** Random bytes in hex or base64, such as a cluster key or the second half of an API key. */
const RANDOM = /^(?=.*\d)(?:[\w-]{32,}|[A-Za-z\d+/]{22,}==?)$/;

/** Returns `text` with everything that looks like a secret replaced by `***`. */
export function redact(text: string): string {
  return PATTERNS.reduce((rest, [pattern, replacement]) => rest.replace(pattern, replacement), text);
}

/** Like `redact`, for a string that is a single value, in which a secret may contain spaces and quotes. */
export function redactValue(value: string): string {
  if (value.search(API_KEY) >= 0) return `hf_${HIDDEN}`;
  return RANDOM.test(value.trim()) ? HIDDEN : redact(withoutPassword(value));
}

/** Replaces `user:password@`, wherever the text has it, with or without `http://` in front. */
export function withoutPassword(text: string): string {
  const end = text.lastIndexOf('@');
  if (end < 0 || !text.slice(0, end).includes(':')) return text;
  const scheme = /^[\w+]+:\/\//.exec(text)?.[0] ?? '';
  return `${scheme}${HIDDEN}${text.slice(end)}`;
}

/** Returns a function for `JSON.stringify` that hides secret fields, and passes names and other strings through `redactText`. */
export function redactingReplacer(
  redactText: (text: string) => string,
): (name: string, value: unknown) => unknown {
  return (name, value) => {
    if (SECRET_FIELD.test(name) && typeof value !== 'boolean') return HIDDEN;
    if (typeof value === 'string') return redactText(value);
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
    // In YAML, `http://u:p@host: 2379` is a mapping with the password in its name.
    return Object.fromEntries(Object.entries(value).map(([field, item]) => [redactText(field), item]));
  };
}

/** @param setting as messages name it: `--cluster-key`, `HOLDFAST_CLUSTER_KEY`, `shards.yaml: shards[0].auth` */
export function isSecretSetting(setting: string): boolean {
  return SECRET_SETTING.test(setting);
}

/** Distinguishes a path from a password by its extension or its leading folder. */
export function looksLikePath(value: unknown): boolean {
  if (typeof value !== 'string') return false;
  const folder = /^\/[^/]+(?=\/)/.exec(value)?.[0] ?? value;
  return (
    /^~$|^(?:~\w*|\.\.?)\/|(?:^|\/)\$[{(]?[A-Z_]+[})]?(?:\/|$)/.test(value) ||
    EXTENSION.test(value) ||
    existsSync(folder)
  );
}

/** Hides the part of an absolute path that does not exist, unless it ends like the name of a file. */
export function redactMissingPath(path: string): string {
  if (EXTENSION.test(path) || existsSync(path)) return path;
  let folder = dirname(path);
  while (!existsSync(folder) && folder !== dirname(folder)) folder = dirname(folder);
  return join(folder, HIDDEN);
}
