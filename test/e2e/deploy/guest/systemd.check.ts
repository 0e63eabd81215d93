/**
 * Follows "One machine" and "Three machines" of docs/operating/deploy.md, the upgrade, and the replacement of an
 * etcd member. The guest is m1. Of m2 and m3 it runs only etcd, from copies of the unit with other paths.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { Agent, setGlobalDispatcher } from 'undici';
import { expect, it } from 'vitest';
import { freePorts } from '../../../../src/cli/dev/servers/ports.ts';
import { FILES, packServer, VERSION } from '../../../../tools/release/pack.ts';
import { type Claim, HttpClient, type HttpResponse } from '../../http.ts';
import { until } from '../../../../harness/patience.ts';
import { LATEST_RELEASE, provideRelease } from '../../../../harness/servers/release.ts';
import { commandsOf } from '../../../../harness/guide.ts';
import { ADDRESS, forward, SLOWLY } from './guest.ts';
import { filledIn, splitAt, useGuest } from './part.ts';
import { providePinned } from './system.ts';

const [INSTALL, SECURE] = commandsOf('deploy', 'One machine');
// The system already has the packages of the first line.
const [UNPACK, ENABLE] = splitAt(splitAt(INSTALL, 'mkdir')[1], 'ln -s');
const [UNPACK_NEW, SWITCH] = splitAt(commandsOf('upgrading', 'Upgrading Holdfast')[0], 'systemctl stop');
const [ON_EACH, ON_FIRST, START] = commandsOf('deploy', 'Three machines');
const [START_UNITS, AWAIT_READY] = splitAt(START, 'curl');

const MACHINES = `M1=${ADDRESS} M2=10.0.2.16 M3=10.0.2.17 NAME=m1 ADDRESS=${ADDRESS}\n`;
const LOCAL = 'http://127.0.0.1:7420';
const LONG = { ttlMs: 86_400_000 };
const CLIENTS = 8;
const GRANTS = 200;

const guest = useGuest('systemd', (): Promise<string> => guest.run('journalctl --lines 200'));
const [port] = await freePorts(1);
let client: HttpClient;

const keyIn = (output: string): string => /hf_\S+/.exec(output)![0];

/** Retries until the service has decided. */
function decided(request: () => Promise<HttpResponse>): Promise<HttpResponse> {
  return until(async () => {
    const response = await request();
    return response.status < 500 && response.status !== 429 && response;
  }, SLOWLY);
}

async function acquire(name: string): Promise<Claim> {
  const lockToken = randomUUID();
  const { body } = await decided(() => client.acquire(name, { ...LONG, lockToken }));
  expect(body).toMatchObject({ name, lockToken });
  return body;
}

/** The clients run on the host, so their record of the grants outlives the guest. */
async function expectGrantsToSurvivePowerCut(): Promise<void> {
  // This saves the installation. All grants come later.
  await guest.run('sync');
  const granted = [await acquire('first')];
  const grantUntilCut = async (): Promise<void> => {
    while (granted.length < GRANTS) {
      const response = await client.acquire(randomUUID(), LONG).catch(() => undefined);
      if (response?.status === 201) granted.push(response.body);
    }
    await guest.cutPower();
  };
  await Promise.all(Array.from({ length: CLIENTS }, grantUntilCut));
  await guest.boot();
  for (const { name, lockToken, fencingToken } of granted)
    expect((await decided(() => client.renew(name, lockToken))).body).toMatchObject({ name, fencingToken });
  const last = granted.at(-1)!;
  await decided(() => client.release(last.name, last.lockToken));
  expect((await acquire(last.name)).fencingToken).toBeGreaterThan(last.fencingToken);
}

it("installs the release's tarball", async () => {
  await packServer(guest.folder, join(guest.opt, 'test'));
  await guest.beforeBoot(`${UNPACK}sha256sum ${FILES.server} > SHA256SUMS\n${UNPACK_NEW} true`);
  const { path: release } = await provideRelease(LATEST_RELEASE);
  await guest.onHost(`mkdir opt/older; cp -a '${release}'/{deploy,dist,node_modules,package.json} opt/older`);
  await guest.addPrograms(await providePinned('etcd'), await providePinned('etcdctl'));
  await guest.create(forward(port, 7420));
  expect(await guest.run(ENABLE)).toContain('"ready":true');
  expect(await guest.request(`${LOCAL}/v1/locks/new`, LONG)).toHaveProperty('fencingToken');
  expect(await guest.run('sudo holdfast doctor')).toMatch(/^ok +machine\.port.*is ready/m);
});

it(`keeps a lock through the upgrade from ${LATEST_RELEASE}`, async () => {
  // Until the version is raised for the next release, only the commit tells the two builds apart.
  const build = async (): Promise<object> => {
    const { version, commit } = (await guest.request(`${LOCAL}/v1/cluster`)).process;
    return { version, commit };
  };
  const current = await build();
  expect(current).toMatchObject({ version: VERSION });
  await guest.run(`systemctl stop holdfast; rm -r /var/lib/holdfast
    mv /opt/holdfast /opt/first; mv /opt/older /opt/holdfast
    systemctl daemon-reload; systemctl start holdfast; ADDRESS=127.0.0.1; ${AWAIT_READY}`);
  expect(await build()).not.toEqual(current);
  const { fencingToken } = await guest.request(`${LOCAL}/v1/locks/kept`, LONG);
  await guest.run(`ADDRESS=127.0.0.1\n${SWITCH}`);
  expect(await build()).toEqual(current);
  expect(await guest.request(`${LOCAL}/v1/locks/kept`)).toMatchObject({ holders: [{ fencingToken }] });
});

it('serves other machines, with TLS and keys', async () => {
  const ca = await guest.run(`openssl req -x509 -newkey ed25519 -noenc -keyout key.pem \\
    -subj /CN=holdfast -addext subjectAltName=IP:127.0.0.1 | tee cert.pem`);
  setGlobalDispatcher(new Agent({ connect: { ca } }));
  client = new HttpClient(`https://127.0.0.1:${port}`, keyIn(await guest.run(SECURE)));
  await acquire('secured');
  expect((await new HttpClient(client.url).acquire('secured')).status).toBe(401);
});

it('loses no grant of embedded shards in a power cut', expectGrantsToSurvivePowerCut);

it('starts while etcd has no quorum, which the doctor reports', async () => {
  await guest.run(`systemctl disable --now holdfast; rm -r /var/lib/holdfast /etc/holdfast
    ln -s /opt/test/programs/usr/local/bin/* /usr/local/bin`);
  const configure = splitAt(ON_EACH, 'sudo install')[1] + splitAt(ON_FIRST, 'for machine')[0];
  client = new HttpClient(`http://127.0.0.1:${port}`, keyIn(await guest.run(MACHINES + configure)));
  await guest.run(`${MACHINES}${START_UNITS}timeout 60 systemctl start holdfast`);
  expect(await guest.run('systemctl is-active holdfast-etcd holdfast')).toBe('active\nactive');
  await expect(guest.run('sudo holdfast doctor')).rejects.toThrow(/^fail +etcd\./m);
});

it('becomes ready with the other members', async () => {
  await guest.run(`${MACHINES}
    for i in 2 3; do
      address=M$i
      printf '%s\\n' NAME=m$i ADDRESS=\${!address} | cat /etc/holdfast/etcd.env - > /etc/holdfast/m$i.env
      sed -e s/etcd.env/m$i.env/ -e s/holdfast-etcd/etcd-m$i/ /etc/systemd/system/holdfast-etcd.service \\
        > /etc/systemd/system/etcd-m$i.service
    done
    systemctl enable --now etcd-m2 etcd-m3; ${AWAIT_READY}`);
  expect(await guest.run('sudo holdfast doctor')).toMatch(/^ok +etcd\.data.*\b[\da-f]{16}\b/m);
});

it("runs the doctor's checks as the service's user, or not at all", async () => {
  await expect(guest.run('sudo -u nobody holdfast doctor')).rejects.toThrow(/^fail +service.*sudo/m);
  await guest.run('chown root /etc/holdfast/tls.key');
  await expect(guest.run('sudo holdfast doctor --offline')).rejects.toThrow(/^fail .*tls\.key/m);
  await guest.run('chown holdfast /etc/holdfast/tls.key');
});

it('loses no grant of etcd in a power cut', expectGrantsToSurvivePowerCut);

it('replaces a member of etcd', async () => {
  const etcdctl = `${MACHINES}export ETCDCTL_ENDPOINTS=https://$M1:2379
    export ETCDCTL_{CACERT=/etc/holdfast/ca.crt,CERT=/etc/holdfast/tls.crt,KEY=/etc/holdfast/tls.key}\n`;
  const id = await guest.run(`${etcdctl}etcdctl member list | grep m3 | cut -d, -f1`);
  const [commands] = commandsOf('etcd', 'Replacing a member');
  await guest.run('systemctl stop etcd-m3; rm -r /var/lib/etcd-m3');
  // etcd rejects changes until its members have been connected for 5 s.
  for (const command of filledIn(commands, { e4e70136ef84cb82: id, '10.0.0.4': '$M3' }).trim().split('\n'))
    await until(() => guest.run(`${etcdctl}${command} | tee printed`), SLOWLY);
  await guest.run('grep ^ETCD_ printed >> /etc/holdfast/m3.env; systemctl start etcd-m3');
  // Now there is no quorum without the new member.
  await guest.run('systemctl stop etcd-m2');
  await acquire('replaced');
});
