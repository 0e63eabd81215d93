/**
 * Log lines in the Elastic Common Schema, for `--log ecs` (docs/operating/logs.md). Fields that the schema
 * has no name for are nested under `holdfast`.
 *
 * Strings in a line may come from users or other servers, so each is truncated, and the whole line stays
 * within what log shippers accept.
 */
import { hostname } from 'node:os';
import { inspect, toUSVString } from 'node:util';
import { type LoggerOptions, stdSerializers } from 'pino';
import { LIMITS } from './limits.ts';
import { VERSION } from './version.ts';

/** The version of the schema that the names below are from. */
const ECS_VERSION = '8.11.0';

type Fields = Readonly<Record<string, unknown>>;

/** Fields of log calls that the schema has a name for. */
const NAMES: Readonly<Record<string, string>> = {
  requestId: 'http.request.id',
  status: 'http.response.status_code',
  code: 'error.code',
  op: 'event.action',
  traceId: 'trace.id',
};

export function ecsOptions(): LoggerOptions {
  return {
    base: {
      'ecs.version': ECS_VERSION,
      'service.name': 'holdfast',
      'service.version': VERSION,
      'event.dataset': 'holdfast',
      'host.hostname': hostname(),
      'process.pid': process.pid,
    },
    messageKey: 'message',
    timestamp: () => `,"@timestamp":"${new Date().toISOString()}"`,
    formatters: { level: (label) => ({ 'log.level': label }), log: ecsFields },
    serializers: { message: (message: unknown) => cut(String(message), LIMITS.logMessageCharactersMax) },
  };
}

/** Renames the fields of one log call to their ECS names. */
function ecsFields(fields: Fields): Record<string, unknown> {
  const named: Record<string, unknown> = {};
  const own: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields).slice(0, LIMITS.logFieldsMax)) {
    if (value === undefined) continue;
    if (name === 'err') Object.assign(named, errorFields(value));
    else if (name in NAMES) named[NAMES[name]] = shown(value);
    else own[name] = shown(value);
  }
  if (Object.keys(own).length > 0) named['holdfast'] = own;
  return named;
}

function errorFields(error: unknown): Fields {
  if (!(error instanceof Error)) return { 'error.message': shown(String(error)) };
  // The serialized message and stack include the error's causes.
  const { type, message, stack } = stdSerializers.err(error);
  return {
    'error.type': shown(type),
    'error.message': cut(message, LIMITS.logMessageCharactersMax),
    'error.stack_trace': cut(stack, LIMITS.logStackCharactersMax),
  };
}

/**
 * Everything except numbers and booleans becomes a string, even lists, so that a line's nesting depth is
 * bounded.
 */
function shown(value: unknown): string | number | boolean {
  if (typeof value === 'number' || typeof value === 'boolean') return value;
  const text = Array.isArray(value) ? value.map(textOf).join(', ') : textOf(value);
  return cut(text, LIMITS.logTextCharactersMax);
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : inspect(value, { breakLength: Infinity });
}

/** Truncates a long string, and replaces lone surrogates, which JSON parsers reject. */
function cut(text: string, charactersMax: number): string {
  return toUSVString(text.length <= charactersMax ? text : `${text.slice(0, charactersMax)}…`);
}
