/** Turns a request's query string into the values that its route declares (protocol/openapi/routes.ts). */
import type * as z from 'zod';
import type { Problem } from '../../../platform/errors.ts';
import { checkParameters, parametersOf } from '../../../protocol/openapi/parameters.ts';
import { readQuery } from './request-target.ts';

/** Returns undefined if it has added problems. */
export type QueryReader = (query: string, problems: Problem[]) => object | undefined;

/** @param schema undefined for a route without parameters */
export function queryReaderOf(schema: z.ZodObject | undefined): QueryReader {
  const names = Object.keys(schema?.shape ?? {});
  // Acquires, renewals and releases have no query, so this case costs nothing per request.
  const defaults = Object.freeze(schema === undefined ? {} : schema.safeParse({}).data);
  let types: ReadonlyMap<string, string | undefined> | undefined;
  return (query, problems) => {
    if (query === '' && defaults !== undefined) return defaults;
    const given = readQuery(query, names, problems);
    if (schema === undefined) return problems.length > 0 ? undefined : defaults;
    types ??= new Map(parametersOf(schema).map(({ name, schema: { type } }) => [name, type]));
    const values: Record<string, unknown> = {};
    for (const [name, text] of given) values[name] = valueOf(text, types.get(name));
    const checked = checkParameters(schema, values, 'query/', problems);
    return problems.length > 0 ? undefined : checked;
  };
}

/** Text that doesn't spell a value of the type stays text, which the schema then rejects. */
function valueOf(text: string, type: string | undefined): unknown {
  if (type === 'integer' && /^\d+$/.test(text)) return Number(text);
  if (type === 'boolean' && (text === 'true' || text === 'false')) return text === 'true';
  return text;
}
