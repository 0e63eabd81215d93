/**
 * Building blocks for the query parameters of routes (routes.ts). One schema per route checks requests, gives the
 * handler its types, and is shown in the OpenAPI document.
 */
import { Buffer } from 'node:buffer';
import * as z from 'zod';
import type { Problem } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { checkName, checkOwner } from '../field-checks.ts';
import { jsonSchema, owner, text } from './schemas.ts';

export const NOT_A_CURSOR = 'must be the nextCursor of an earlier response';

export function integer(min: number, max: number): z.ZodInt {
  const error = `must be an integer from ${min} to ${max}`;
  return z.int(error).min(min, error).max(max, error);
}

export function oneOf<const Values extends readonly string[]>(values: Values) {
  return z.enum(values, `must be ${values.join(' or ')}`);
}

export function limit(max: number, byDefault: number) {
  return integer(1, max).default(byDefault).describe('The maximum number of results');
}

export function cursor(pattern: RegExp) {
  return z
    .string(NOT_A_CURSOR)
    .regex(pattern, NOT_A_CURSOR)
    .optional()
    .describe('The nextCursor of the previous page');
}

/**
 * A string whose UTF-8 passes a check of field-checks.ts.
 * @param shown what the document says, because JSON Schema cannot count bytes
 */
export function checkedText(
  shown: z.ZodString,
  check: (bytes: Buffer, at: number, length: number) => string,
) {
  return z
    .string('must be a string')
    .superRefine((value, context) => {
      const bytes = Buffer.from(value);
      const message = value.isWellFormed() ? check(bytes, 0, bytes.length) : 'must be valid Unicode';
      if (message !== '') context.addIssue({ code: 'custom', message });
    })
    .meta({ ...jsonSchema(shown) })
    .optional();
}

export const FLAG = z.boolean('must be true or false').default(false);
export const PAGE_LIMIT = limit(LIMITS.listLimitMax, LIMITS.listLimitDefault);
export const OWNER = checkedText(owner, checkOwner);
export const PREFIX = checkedText(text(0, LIMITS.nameBytesMax), checkPrefix).describe(
  `Only names that begin with this. At most ${LIMITS.nameBytesMax} bytes`,
);

/** A prefix may be empty, `.` or `..`; only complete names may not. */
function checkPrefix(prefix: Buffer): string {
  const name = prefix.length === LIMITS.nameBytesMax ? prefix : Buffer.concat([prefix, Buffer.from('x')]);
  return checkName(name, 0, name.length);
}

/** Returns the values with their defaults. Or adds one problem for each wrong value, at `pointer` plus its name. */
export function checkParameters<Schema extends z.ZodObject>(
  schema: Schema,
  given: object,
  pointer: string,
  problems: Problem[],
): z.output<Schema> | undefined {
  const { data, error } = schema.safeParse(given);
  if (error === undefined) return data;
  for (const [name, [{ message }]] of Map.groupBy(error.issues, ({ path }) => String(path[0])))
    problems.push({ pointer: pointer + name, detail: message });
  return undefined;
}

export interface QueryParameter {
  readonly name: string;
  readonly required: boolean;
  readonly description: string | undefined;
  readonly schema: { readonly type?: string; readonly default?: unknown };
}

/** The members of a route's schema, each with its JSON Schema. */
export function parametersOf(query: z.ZodObject): QueryParameter[] {
  const { properties, required = [] } = jsonSchema(query) as {
    properties: Record<string, QueryParameter['schema'] & { description?: string }>;
    required?: string[];
  };
  return Object.entries(properties).map(([name, { description, ...schema }]) => ({
    name,
    required: required.includes(name),
    description,
    schema,
  }));
}
