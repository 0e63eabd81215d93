/** Starts deploy/compose.yaml with Debian's Docker, as docs/operating/deploy.md says. The host builds the image. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { FILES, packServer } from '../../../../tools/release/pack.ts';
import { until } from '../../../../harness/patience.ts';
import { ROOT } from '../../../../harness/servers/holdfast.ts';
import { sectionOf } from '../../../../harness/guide.ts';
import { SLOWLY } from './guest.ts';
import { addImages, LOAD_IMAGES } from './images.ts';
import { filledIn, useGuest } from './part.ts';

const [UP, COMPOSE] = /(docker compose -f \S+) up[^`]+/.exec(sectionOf('deploy', 'Deploying Holdfast'))!;
const { services } = parse(readFileSync(join(ROOT, 'deploy/compose.yaml'), 'utf8'), { merge: true });

const guest = useGuest('compose', (): Promise<string> =>
  guest.run(`docker ps --all; ${COMPOSE} logs --tail 30`),
);

it('loads the images', async () => {
  await packServer(guest.folder, guest.folder);
  await guest.onHost(`tar xzf ${FILES.server} -C opt/test --strip-components 1`);
  await addImages(
    guest,
    Object.values<{ image: string }>(services).map(({ image }) => image),
  );
  await guest.create();
  await guest.run(`systemctl start docker\n${LOAD_IMAGES.docker}`);
});

it('brings every service up, and those of Holdfast become healthy', async () => {
  await guest.run(filledIn(UP, { '--build': '--no-build --pull never' }));
  const states = await guest.run(`${COMPOSE} ps --all --format '{{.Service}}:{{.State}}:{{.Health}}'`);
  const expected = Object.keys(services).map(
    (name) => `${name}:running:${services[name].image === 'holdfast' ? 'healthy' : ''}`,
  );
  expect(states.split('\n').toSorted()).toEqual(expected.toSorted());
});

it('grants a lock through HAProxy, and stores the event in PostgreSQL', async () => {
  const { fencingToken } = await guest.request('http://127.0.0.1:7420/v1/locks/audited', {
    ttlMs: 3_600_000,
  });
  const query = "SELECT event FROM holdfast_audit.events WHERE lock = 'audited'";
  const psql = `${COMPOSE} exec -T postgres psql -U holdfast -d audit -Atc "${query}"`;
  const event = await until(async () => (await guest.run(psql)) || false, SLOWLY);
  expect(JSON.parse(event)).toMatchObject({ event: 'granted', fencingToken });
});
