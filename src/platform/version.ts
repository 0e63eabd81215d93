/** The version and the commit of this build. */
import { existsSync, readFileSync } from 'node:fs';

const manifest: unknown = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'));
/** tools/build.js writes this file into dist/. */
const stamp = new URL('../commit.txt', import.meta.url);

export const VERSION: string = (manifest as { version: string }).version;

/** Ends in `-dirty` if the sources had uncommitted changes. Undefined if the build did not know its commit. */
export const COMMIT: string | undefined = existsSync(stamp) ? readFileSync(stamp, 'utf8').trim() : undefined;
