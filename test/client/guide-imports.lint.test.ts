/** An application has only `holdfast-client`, so the manual's snippets must work with that package. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';

/** test/client/packed/client.tools.serial.release.test.ts checks that the tarball exports the same names. */
const ENTRIES: Record<string, object> = {
  'holdfast-client': await import('../../src/client/index.ts'),
  'holdfast-client/http': await import('../../src/client/http-link.ts'),
  'holdfast-client/fence': await import('../../src/client/fence/index.ts'),
  'holdfast-client/redlock': await import('../../src/client/redlock/redlock.ts'),
  'holdfast-client/testing': await import('../../src/client/testing/fake-service.ts'),
};

test("the manual's snippets import only what holdfast-client exports", () => {
  const docs = join(ROOT, 'docs');
  const pages = readdirSync(docs, { recursive: true, encoding: 'utf8' }).filter((name) =>
    name.endsWith('.md'),
  );
  const imports = pages.flatMap((page) =>
    [
      ...readFileSync(join(docs, page), 'utf8').matchAll(
        /^import ([\w, ]*(?:\{[^}]*\})?) from '(holdfast[^']*)'/gm,
      ),
    ].map(([, clause, entry]) => ({ page, clause, entry })),
  );
  expect(imports).not.toEqual([]);
  const missing = imports.flatMap(({ page, clause, entry }) => {
    if (!(entry in ENTRIES)) return [`${page}: ${entry}`];
    const values = clause.replace(/^type .*/s, '').replace(/^\w+/, 'default');
    const names = values.replaceAll(/\b(type|as) \w+/g, '').match(/\w+/g) ?? [];
    return names.filter((name) => !(name in ENTRIES[entry])).map((name) => `${page}: ${name} of ${entry}`);
  });
  expect(missing).toEqual([]);
});
