/** The default owner, such as `orders@web-2:4711`. */
import { badRequest } from './errors.ts';
import { OWNER_CHARACTERS_MAX } from './limits.ts';
import { ENCODER } from './protocol/utf8.ts';
import { isNode } from './runtime.ts';

const OWNER_BYTES_MAX = 64;
/** Of the program's name, however long the host name is. */
const PROGRAM_BYTES_KEPT = 12;

export interface Label {
  readonly text: string;
  readonly bytes: Uint8Array;
}

let label: Label | undefined;

/** Empty where there is no host name, as in a browser. Throws if `HOLDFAST_OWNER` is invalid. */
export function processOwner(): Label {
  if (label) return label;
  const text = isNode ? ownerInNode() : '';
  const bytes = ENCODER.encode(text);
  if (bytes.length > OWNER_CHARACTERS_MAX || /\p{Cc}/u.test(text))
    throw badRequest(
      `HOLDFAST_OWNER must have at most ${OWNER_CHARACTERS_MAX} bytes, without control characters`,
    );
  return (label = { text, bytes });
}

/** @param program replaces the name of the script */
export function ownerInNode(program?: string): string {
  const node = globalThis.process;
  try {
    const { HOLDFAST_OWNER, OTEL_SERVICE_NAME } = node.env;
    if (HOLDFAST_OWNER) return HOLDFAST_OWNER;
    const name = OTEL_SERVICE_NAME || (program ?? programOf(node));
    // Unlike an import, this stays out of the way of bundlers for browsers.
    return labelOf(name, node.getBuiltinModule('node:os').hostname(), node.pid);
  } catch {
    // A sandbox denies the environment or the host name, or the runtime only resembles Node.
    return '';
  }
}

export function programOf({ argv, execArgv }: Readonly<Record<'argv' | 'execArgv', string[]>>): string {
  // With code on the command line or on standard input, the first argument is no script.
  const hasCode =
    argv[1] === '-' || execArgv.some((option) => /^(-e|-p|-pe|--eval|--print)(=|$)/.test(option));
  return (!hasCode && /([^/\\]+?)(\.[cm]?[jt]sx?)?$/.exec(argv[1] ?? '')?.[1]) || 'node';
}

/** Follows "The default owner" in docs/internals/clients.md. */
export function labelOf(givenProgram: string, givenHost: string, pid: number): string {
  if (!givenHost) return '';
  const program = givenProgram.replace(/[^\p{L}\p{N}._-]|^$/gu, '_');
  let host = givenHost.replace(/[^\w.-]/gu, '_');
  const left = OWNER_BYTES_MAX - `@:${pid}`.length;
  const hostMax = left - Math.min(ENCODER.encode(program).length, PROGRAM_BYTES_KEPT);
  if (host.length > hostMax) host = host.split('.')[0].slice(-hostMax);
  const { read } = ENCODER.encodeInto(program, new Uint8Array(left - host.length));
  return `${program.slice(0, read)}@${host}:${pid}`;
}
