/**
 * Starts a server that needs a system package. Only CI installs missing packages. On a user's machine, the
 * tests that need the server are skipped with a warning.
 */
export async function startIfInstalled<Server>(
  name: string,
  isInstalled: () => boolean | Promise<boolean>,
  start: () => Promise<Server>,
): Promise<Server | undefined> {
  if (process.env['CI'] === 'true' || (await isInstalled())) return start();
  process.stderr.write(`\n!! NO ${name}: its tests are SKIPPED. Install its package to run them\n\n`);
  return undefined;
}
