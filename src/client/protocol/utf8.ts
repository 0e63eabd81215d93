/** The UTF-8 codec. Jest's jsdom environment hides the global one, but not Node's. */
const source = typeof TextEncoder === 'function' ? globalThis : process.getBuiltinModule('node:util');

export const ENCODER: InstanceType<typeof TextEncoder> = new source.TextEncoder();
/** Without `ignoreBOM`, a name or owner would lose a leading U+FEFF. */
export const DECODER: InstanceType<typeof TextDecoder> = new source.TextDecoder('utf-8', { ignoreBOM: true });
