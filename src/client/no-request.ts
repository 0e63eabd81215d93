/**
 * A client serves all requests of its process. So its timers, its socket's events and the listeners that they call
 * must not inherit the async context, with the trace and the tenant, of whichever request came first.
 */
import { isNode } from './runtime.ts';

const hooks = isNode ? globalThis.process.getBuiltinModule?.('node:async_hooks') : undefined;

/** Calls `run` in the async context in which the client's code was loaded. */
export const inNoRequest: <T>(run: () => T) => T = hooks?.AsyncLocalStorage?.snapshot() ?? ((run) => run());
