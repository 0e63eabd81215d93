/** Builds `/openapi.json`: an OpenAPI 3.1 document with the routes in routes.ts and this version's limits. */
import { CODES } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { COMPONENTS } from './components.ts';
import { DESCRIPTIONS } from './descriptions.ts';
import { parametersOf, type QueryParameter } from './parameters.ts';
import { type Content, PATH_PARAMETERS, type Route, type RouteId, ROUTES } from './routes.ts';
import { jsonSchema } from './schemas.ts';

const OPENAPI_VERSION = '3.1.0';

/** The limits that clients may need; limits.ts has all of them. */
const PUBLIC_LIMITS = {
  nameBytesMax: LIMITS.nameBytesMax,
  ownerBytesMax: LIMITS.ownerBytesMax,
  metadataBytesMax: LIMITS.metadataBytesMax,
  ttlMsMin: LIMITS.ttlMsMin,
  ttlMsMax: LIMITS.ttlMsMax,
  ttlMsDefault: LIMITS.ttlMsDefault,
  waitMsMax: LIMITS.waitMsMax,
  lockDelayMsMax: LIMITS.lockDelayMsMax,
  holdersMax: LIMITS.holdersMax,
  waitersMax: LIMITS.waitersMax,
  stateEntriesBytesMax: LIMITS.stateEntriesBytesMax,
  reasonBytesMax: LIMITS.reasonBytesMax,
  idempotencyKeyBytesMax: LIMITS.idempotencyKeyBytesMax,
  idempotencyWindowMs: LIMITS.idempotencyWindowMs,
  sessionLocksMax: LIMITS.sessionLocksMax,
  bodyBytesMax: LIMITS.bodyBytesMax,
  batchBytesMax: LIMITS.batchBytesMax,
  batchOpsMax: LIMITS.batchOpsMax,
  bodyDepthMax: LIMITS.bodyDepthMax,
  requestLargeStatesBytesMax: LIMITS.requestLargeStatesBytesMax,
  frameBytesMax: LIMITS.frameBytesMax,
  frameRequestsMax: LIMITS.frameRequestsMax,
  listLimitMax: LIMITS.listLimitMax,
  socketsMax: LIMITS.socketsMax,
  socketRequestsMax: LIMITS.socketRequestsMax,
  socketStandingMax: LIMITS.socketStandingMax,
  standingMax: LIMITS.standingMax,
  reattachMs: LIMITS.reattachMs,
  socketIdleSecondsMax: LIMITS.socketIdleSecondsMax,
  socketBackpressureBytesMax: LIMITS.socketBackpressureBytesMax,
};

const CLUSTER_HEADER = {
  schema: { type: 'string', pattern: '^[0-9a-f]{16}$' },
  description:
    "The cluster's id, once the process has opened its shards. Any request may send this header too: " +
    'a process of another cluster then rejects it with wrong_cluster',
};
const STORAGE_HEADER = {
  schema: { type: 'string', 'x-extensible-enum': ['etcd', 'embedded'] },
  description: 'embedded if the cluster has no shard on etcd, and therefore only this process',
};
const RESTORE_HEADER = {
  schema: { type: 'integer', format: 'int64', minimum: 0 },
  description:
    'Rises with each restore of the cluster; 0 if there was none. Any request may send the highest value that ' +
    'its client has seen: a process with a lower one then rejects it with wrong_cluster',
};
const PROTOCOL_HEADER = {
  schema: { type: 'string' },
  description: 'The version of the newest WebSocket subprotocol that the server knows, such as 1.4',
};
const RESPONSE_HEADERS = {
  'Holdfast-Cluster': { $ref: '#/components/headers/Cluster' },
  'Holdfast-Protocol': { $ref: '#/components/headers/Protocol' },
  'Holdfast-Restore': { $ref: '#/components/headers/Restore' },
  'Holdfast-Storage': { $ref: '#/components/headers/Storage' },
};

let cached: { version: string; text: string } | undefined;

export function openApiText(version: string): string {
  if (cached?.version !== version) cached = { version, text: JSON.stringify(openApi(version)) };
  return cached.text;
}

function openApi(version: string): object {
  const requestBodies = new Set<string | undefined>(Object.values<Route>(ROUTES).map(({ body }) => body));
  const components = Object.fromEntries(
    Object.entries(COMPONENTS).map(([name, schema]) => [
      name,
      jsonSchema(schema, requestBodies.has(name) ? 'request' : 'response'),
    ]),
  );
  return {
    openapi: OPENAPI_VERSION,
    info: {
      title: 'Holdfast',
      version,
      description: 'A distributed lock service. Every path with GET also supports HEAD.',
    },
    paths: paths(),
    components: {
      schemas: components,
      headers: {
        Cluster: CLUSTER_HEADER,
        Protocol: PROTOCOL_HEADER,
        Restore: RESTORE_HEADER,
        Storage: STORAGE_HEADER,
      },
      securitySchemes: {
        key: { type: 'http', scheme: 'bearer', description: 'An API key, or an access token (JWT)' },
      },
    },
    // No key is needed if the service runs without keys.
    security: [{ key: [] }, {}],
    'x-limits': PUBLIC_LIMITS,
  };
}

function paths(): object {
  const items: Record<string, Record<string, object>> = {};
  for (const [id, route] of Object.entries<Route>(ROUTES)) {
    const parameters = PATH_PARAMETERS.filter(({ name }) => route.path.includes(`{${name}}`));
    items[route.path] ??= parameters.length > 0 ? { parameters } : {};
    items[route.path][route.method.toLowerCase()] = operation(id as RouteId, route);
  }
  return items;
}

interface Response {
  readonly description: string;
  readonly headers: object;
  readonly content?: object;
}

function operation(operationId: RouteId, route: Route): object {
  const { summary, isOpen, query, headers = [], body, errors } = route;
  const parameters = [...headers, ...(query ? parametersOf(query).map(inQuery) : [])];
  const responses: Record<string, Response> = {};
  for (const [status, component] of Object.entries(route.responses)) {
    responses[status] = {
      description: summary,
      headers: RESPONSE_HEADERS,
      ...(component && { content: contentOf(component) }),
    };
  }
  for (const status of new Set(errors.map((code) => CODES[code].status))) {
    const codes = errors.filter((code) => CODES[code].status === status);
    const content = { ...responses[status]?.content, ...contentOf('Problem') };
    responses[status] = { description: codes.join(', '), headers: RESPONSE_HEADERS, content };
  }
  return {
    operationId,
    summary,
    ...(parameters.length > 0 && { parameters }),
    // A missing body means {}, but some generated clients send null for an optional one.
    ...(body && { requestBody: { required: true, content: contentOf(body) } }),
    responses,
    description: DESCRIPTIONS[operationId].join('\n'),
    ...(isOpen && { security: [] }),
  };
}

/** A flag is shown as a string, because only these two spellings are accepted. */
function inQuery({ name, required, description, schema }: QueryParameter): object {
  const flag = { type: 'string', enum: ['true', 'false'], default: String(schema.default) };
  return {
    name,
    in: 'query',
    schema: schema.type === 'boolean' ? flag : schema,
    description,
    ...(required && { required }),
  };
}

function contentOf(component: Content): object {
  if (component === 'json') return { 'application/json': {} };
  if (component === 'text') return { 'text/plain': { schema: { type: 'string' } } };
  const type = component === 'Problem' ? 'application/problem+json' : 'application/json';
  return { [type]: { schema: { $ref: `#/components/schemas/${component}` } } };
}
