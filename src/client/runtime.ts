/** Tells the runtimes apart. */

/** Also true in Bun and Deno. Browser bundles and edge runtimes may have a `process` that only pretends. */
export const isNode = globalThis.process?.versions?.node !== undefined;
