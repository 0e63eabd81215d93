/**
 * The fuzz test and the authorization test iterate over the OpenAPI document, so it must have every route.
 */
import { expect, test } from 'vitest';
import { CONSOLE_PATHS } from '../../../../src/api/transports/http/handlers/console.ts';
import { OPERATIONS } from '../../../e2e/api-document.ts';
import { startRig } from '../../rig/rig.ts';

test('the OpenAPI document has exactly the routes of the front, except the files of the console', async () => {
  const rig = await startRig();
  const files = ['/', ...CONSOLE_PATHS].map((path) => `GET ${path}`);
  expect([...OPERATIONS.map(({ route }) => route), ...files].sort()).toEqual([...rig.front.routes].sort());
  rig.stop();
});
