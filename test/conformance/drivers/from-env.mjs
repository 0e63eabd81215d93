/** See environment.clients.serial.full.test.ts. */
import { Holdfast } from 'holdfast/client';
import { http } from 'holdfast/client/http';

const [transport, mode, url, apiKey, clusterId] = process.argv.slice(2);
const shared = { transport: transport === 'http' ? http : undefined, timeoutMs: 120_000 };

async function report(connect) {
  try {
    await using client = connect();
    await client.using('a', { mode: 'shared' }, () => {});
    await client.list();
    console.log('ok');
  } catch (error) {
    console.log(`${error.code}: ${error.message}`);
  }
}

await report(() => Holdfast.fromEnv(mode === 'options' ? { ...shared, apiKey, clusterId } : shared));
if (mode === 'both') await report(() => new Holdfast({ ...shared, url, apiKey, timeoutMs: 500 }));
