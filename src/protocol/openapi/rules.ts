/**
 * Builds JSON Schema rules that validators check and code generators skip. A generator would split a body with
 * `oneOf` into several types, and copy a `pattern` into a language that reads it differently.
 */
export const has = (field: string, value: unknown): object => ({
  required: [field],
  properties: { [field]: { const: value } },
});

export const without = (field: string): object => ({ not: { required: [field] } });

export function conditional(condition: object, then: object, otherwise?: object): Record<string, object> {
  // oxlint-disable-next-line unicorn/no-thenable -- a keyword of JSON Schema
  return { if: condition, then, ...(otherwise && { else: otherwise }) };
}

export const checkedPattern = (pattern: string): object => conditional({ type: 'string' }, { pattern });
