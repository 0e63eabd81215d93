/**
 * The seed of all property tests and of the clients in harness/chaos. It is fixed, so that a run can be repeated
 * and no change fails by chance. `npm run search` draws new ones.
 */
const text = process.env['HOLDFAST_TEST_SEED'] ?? '1';
if (!/^\d{1,9}$/.test(text))
  throw new Error(`HOLDFAST_TEST_SEED must be an integer from 0 to 999999999, not "${text}"`);

export const TEST_SEED = Number(text);
