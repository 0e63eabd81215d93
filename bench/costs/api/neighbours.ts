/**
 * `npm run bench:neighbours -- [turns]`: measures how 999 principals that exceed their rate limit affect the
 * latency of one principal that stays within its limit. Turns with and without the noisy neighbours alternate.
 */
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { applyLoad } from '../../load/load.ts';
import { compare } from '../../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { targetOf } from '../../system/security.ts';
import { startSystem } from '../../system/system.ts';

const NEIGHBOURS = 999;
const PER_SECOND = 5;
const TURN = { seconds: 10, warmupSeconds: 2 };
const OWN = { ...TURN, workload: 'acquire-release', rate: 400, opsPerFrame: 1, sockets: 1, names: 1_024 };
/** The driver gives each URL one socket, and the sockets take turns. */
const NOISE = {
  ...{ ...TURN, workload: 'strong-reads', rate: 2 * PER_SECOND * NEIGHBOURS, expectsErrors: true },
  ...{ sockets: NEIGHBOURS, opsPerFrame: PER_SECOND, names: PER_SECOND * NEIGHBOURS },
};

const command = scenarioCommand('neighbours').argument('[turns]', 'turns of each kind', number, 3).parse();

await runScenario(command, async (cluster) => {
  const others = Array.from({ length: NEIGHBOURS }, makeKey);
  const keys = others.map(({ id, hash }) => ({ id, hash, principal: id, rights: ['read'] }));
  const system = await startSystem(cluster, {
    store: 'embedded',
    keyed: true,
    otherKeys: keys,
    args: ['--rate-limit', String(PER_SECOND)],
  });
  const through = others.map(({ key }) => targetOf(system.targets[0].server, key));
  const rows = await compare(['alone', 'beside'], command.processedArgs[0] as number, async (kind) => {
    const [own, noise] = await Promise.all([
      applyLoad(system, OWN),
      kind === 'beside' ? applyLoad(system, { ...NOISE, through }) : undefined,
    ]);
    const { p50Ms, p95Ms, p99Ms } = own.result.latency;
    return { p50Ms, p95Ms, p99Ms, othersRejected: noise?.result.errors['rate_limited'] ?? 0 };
  });
  return { rows };
});
