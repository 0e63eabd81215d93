/** The OpenAPI document for tests: its operations, and a validator for its schemas. */
import { Ajv2020 } from 'ajv/dist/2020.js';
import { openApiText } from '../../src/protocol/openapi/document.ts';

export type Schema = Readonly<Record<string, any>>;

export interface Parameter {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
  readonly required?: boolean;
  readonly schema: Schema;
}

export interface Operation {
  /** Such as `PUT /v1/locks/{name}`. */
  readonly route: string;
  readonly method: string;
  readonly path: string;
  readonly parameters: readonly Parameter[];
  readonly body: Schema | undefined;
  /** The schema of the response with this status and type; undefined if the document does not list it. */
  response(status: number, contentType: string): Schema | undefined;
}

const document = JSON.parse(openApiText('0.0.0')) as Schema;
const ajv = new Ajv2020({ strict: false, validateFormats: false });
// A later server may send other values, but this one must not.
ajv.addKeyword({ keyword: 'x-extensible-enum', macro: (values) => ({ enum: values }) });

function resolved(schema: Schema | undefined): Schema | undefined {
  return schema?.$ref === undefined ? schema : document.components.schemas[schema.$ref.split('/').at(-1)];
}

export const OPERATIONS: readonly Operation[] = Object.entries<Schema>(document.paths).flatMap(
  ([path, { parameters = [], ...methods }]) =>
    Object.entries<Schema>(methods).map(([method, operation]) => ({
      route: `${method.toUpperCase()} ${path}`,
      method: method.toUpperCase(),
      path,
      parameters: [...parameters, ...(operation.parameters ?? [])],
      body: resolved(operation.requestBody?.content['application/json'].schema),
      response(status: number, contentType: string) {
        const response = operation.responses[status];
        const content = contentType === '' ? response : response?.content?.[contentType];
        return content && resolved(content.schema ?? {});
      },
    })),
);

/** Describes why `value` is invalid; '' if it is valid. */
export function violation(schema: Schema, value: unknown): string {
  return ajv.validate(schema, value) ? '' : ajv.errorsText();
}
