/** What releases have offered, and what must therefore keep working. Add to it with each release. */

/** Each scenario with its flags. `=1` marks a flag that takes a value. */
export const RELEASED_FLAGS: Readonly<Record<string, string>> = {
  stores:
    '--rates=1 --seconds=1 --warmup=1 --shards=1 --workload=1 --ops-per-frame=1 --names=1 --only=1 ' +
    '--workers=1 --node-args=1',
  slo:
    '--config=1 --only=1 --stretch --runs=1 --seconds=1 --warmup=1 --quick --out=1 --node-args=1 ' +
    '--redraw=1 --members=1',
  figures: '--from=1',
  audit: '--workload=1 --servers=1 --shards=1 --warmup=1 --no-sent-once',
  secured: '',
  peers:
    '--runs=1 --seconds=1 --sweep-seconds=1 --rate=1 --rate-seconds=1 --warmup-seconds=1 --only=1 ' +
    '--fronts --release --out=1 --markdown --members=1',
  waiters: '--clients=1 --hold=1 --runs=1 --seconds=1 --warmup=1 --only=1',
  caller: '--runs=1 --seconds=1 --warmup=1',
  client: '--callers=1 --held=1 --ttl=1 --seconds=1 --runs=1 --rate=1',
  clients: '--only=1 --callers=1 --pools=1 --no-redis --warmup-seconds=1 --seconds=1 --runs=1',
  sessions: '--only=1 --clients=1 --callers=1 --wait=1 --seconds=1 --warmup=1 --runs=1 --secured --against=1',
  scale:
    '--only=1 --seconds=1 --warmup=1 --runs=1 --quick --held=1 --out=1 --markdown --plan=1 --shards=1 ' +
    '--p50=1 --from=1 --keep-reference',
  processes:
    '--processes=1 --shards=1 --rate=1 --ladder=1 --seconds=1 --ladder-seconds=1 --warmup=1 --names=1 ' +
    '--ops-per-frame=1',
  growth: '--owners=1 --workers=1 --rate=1',
  standby: '--held=1 --rate=1 --seconds=1 --shards=1 --runs=1',
  connections: '--clients=1 --ttl-ms=1 --seconds=1 --balancer --program=1',
  overload: '--factors=1 --seconds=1 --warmup=1 --against=1 --runs=1',
  idle:
    '--processes=1 --gateways=1 --workers=1 --shards=1 --turns=1 --settle=1 --seconds=1 --release=1 ' +
    '--no-release',
  faults:
    '--only=1 --held=1 --runs=1 --load-rate=1 --load-seconds=1 --aged-ops=1 --program=1 --busy-loops=1 ' +
    '--busy-seconds=1 --processes=1 --shards=1 --members=1 --rate=1 --groups=1 --contenders=1 --down=1 ' +
    '--away=1 --calm=1 --short',
  'packet-loss': '--faults=1 --roles=1 --runs=1',
  moves: '--rates=1 --speed=1 --seconds=1',
  regions: '--only=1 --runs=1 --seconds=1 --at-once=1 --out=1',
  'cache check': '--rate=1 --seconds=1 --every=1 --redis=1',
  'cache locks': '--rate=1 --reads=1 --read-names=1 --seconds=1 --turns=1 --warmup=1',
  'cache reads': '--rate=1 --names=1 --seconds=1 --warmup=1 --runs=1',
  neighbours: '',
  rates: '',
  console: '--locks=1 --viewers=1 --seconds=1 --only=1',
  trail: '--runs=1',
  publishers: '--warmup=1 --runs=1',
  sink: '',
  held:
    '--locks=1 --shards=1 --release --program=1 --read-seconds=1 --load-seconds=1 --no-restart ' +
    '--events=1 --processes=1 --rate=1 --logs=1',
  expiry: '--claims=1 --ttl=1 --rate=1 --seconds=1',
  '100k': '--locks=1',
  rounds: '--turns=1 --frames=1 --warmup=1 --sockets=1 --ops=1 --rate=1 --program=1 --release=1',
  lane: '--audit --events',
  machine: '',
  panels: '--prometheus=1 --url=1 --minutes=1 --window=1 --out=1',
};

/** The arguments of `figures`. */
export const RELEASED_PARTS: readonly string[] = (
  'gate cluster others quorum stretch caller http rollouts session-rollouts waiters held sessions regions ' +
  'clients python-caller saturation model trail publishers sink failover loaded million ten-million ' +
  'alternatives patterns semaphore curve overload reads region-loss quorum-saturation'
).split(' ');

/** The npm scripts `bench:NAME`. */
export const RELEASED_SCRIPTS: readonly string[] = (
  '100k audit cache sink client clients console expiry panels peers lane faults held waiters scale ' +
  'processes regions rounds moves ceiling machine neighbours rates secured trail'
).split(' ');
