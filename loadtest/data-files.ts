/** Finds slo.yaml and the built-in workloads. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const HERE = fileURLToPath(new URL('.', import.meta.url));

/** The files lie beside the sources and beside the bundle, but tsc does not copy them to build/. */
export function dataFile(name: 'slo.yaml' | 'workloads'): string {
  return existsSync(join(HERE, name)) ? join(HERE, name) : join(HERE, '..', '..', 'loadtest', name);
}
