import { readdirSync, readFileSync } from 'node:fs';
import { sep } from 'node:path';
import { expect, test } from 'vitest';

const SOURCE = new URL('../../../src/', import.meta.url);
const STATIC_IMPORT = /^import (?!type )[^;]*'(?:@opentelemetry\/[^']+|[^']*\/traces\/[^']+)';$/m;

test('only the tracing modules import the SDK statically, so a start without tracing does not load it', () => {
  const files = readdirSync(SOURCE, { recursive: true, encoding: 'utf8' })
    .map((path) => path.replaceAll(sep, '/'))
    .filter(
      (path) => path.endsWith('.ts') && STATIC_IMPORT.test(readFileSync(new URL(path, SOURCE), 'utf8')),
    );
  expect(files.toSorted()).toEqual(['platform/traces/span.ts', 'platform/traces/traces.ts']);
});
