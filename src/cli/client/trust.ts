/** `--ca` and HOLDFAST_CA: authorities that the commands trust besides Node's own. */
import { certificatesIn } from '../../client/environment.ts';
import type { Trust } from '../../client/transport/web-socket.ts';
import { ConfigError } from '../../platform/config/error.ts';

/** A command asks many times, but a pipe can be read only once, and connections are pooled by their `Trust`. */
const known = new Map<string, Trust>();

/** @throws ConfigError */
export function trustOf(flag?: string, warn: (message: string) => void = () => {}): Trust | undefined {
  const value = (flag ?? process.env['HOLDFAST_CA'])?.trim();
  if (!value) return undefined;
  try {
    return known.getOrInsertComputed(value, () =>
      certificatesIn(value, flag === undefined ? 'HOLDFAST_CA' : '--ca', warn),
    );
  } catch (error) {
    throw new ConfigError((error as Error).message);
  }
}
