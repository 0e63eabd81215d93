/** `npm run bench:secured`: the load of `steady`, without and with TLS, API keys, rate limits and quotas. */
import { compareModes } from '../modes.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';

const LOAD = { workload: 'client-example', rate: 66_667, seconds: 12, warmupSeconds: 4 };

const command = scenarioCommand('secured').argument('[runs]', 'runs of each mode', number, 3).parse();
await runScenario(command, async (cluster) => ({
  rows: await compareModes(cluster, ['off', 'secured'], command.processedArgs[0] as number, LOAD),
}));
