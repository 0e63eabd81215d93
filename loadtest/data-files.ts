/** Finds slo.yaml and the built-in workloads, which lie beside the sources and beside the bundle. */
import { join } from 'node:path';

export function dataFile(name: 'slo.yaml' | 'workloads'): string {
  return join(import.meta.dirname, name);
}
