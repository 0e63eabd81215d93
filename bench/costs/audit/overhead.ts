/** `npm run bench:audit`: the cost of the audit trail and of other settings, relative to the first mode. */
import { compareModes, MODES } from '../modes.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';

const command = scenarioCommand('audit')
  .argument('[ops/s]', 'offered rate; for saturation, more than the server can complete', number, 66_667)
  .argument('[seconds]', 'measured time of each run', number, 13)
  .argument('[runs]', 'runs of each mode', number, 3)
  .argument('[mode,…]', `${Object.keys(MODES).join(', ')}; MODE@FOLDER runs that built checkout`, 'off,audit')
  .option('--workload <name>', 'a workload of the load driver', 'acquire-release')
  .option('--servers <n>', 'Holdfast processes', number, 1)
  .option('--shards <n>', 'etcd shards', number, 1)
  .option('--warmup <s>', 'warm-up before each run', number, 4)
  .option('--no-sent-once', 'in every mode, release without the "sent once" option')
  .parse();
const [rate, seconds, runs, modes] = command.processedArgs as [number, number, number, string];
const flags = command.opts<{
  workload: string;
  servers: number;
  shards: number;
  warmup: number;
  sentOnce: boolean;
}>();
const { workload, warmup: warmupSeconds, sentOnce: usesSentOnce } = flags;
const load = { workload, rate, seconds, warmupSeconds, usesSentOnce };
await runScenario(command, async (cluster) => ({
  rows: await compareModes(cluster, modes.split(','), runs, load, flags.servers, flags.shards),
}));
