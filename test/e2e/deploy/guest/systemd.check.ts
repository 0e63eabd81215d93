/**
 * Follows docs/operating/deploy.md and the upgrade: first one machine, then three from `holdfast cluster`, a restore,
 * and three with the files of 0.13.0. The guest is m1. It also runs etcd of m2 and m3, from copies of the unit with other paths.
 * In emulation, three busy Holdfast processes would take an hour, so m2's runs only while m1 is dead.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { Agent, setGlobalDispatcher } from 'undici';
import { describe, expect, it } from 'vitest';
import { freePorts } from '../../../../src/cli/dev/servers/ports.ts';
import { packArchive } from '../../../../tools/program/archive.ts';
import { FILES, packServer, VERSION } from '../../../../tools/release/pack.ts';
import { type Claim, HttpClient, type HttpResponse } from '../../http.ts';
import { until } from '../../../../harness/patience.ts';
import { provideTool } from '../../../../harness/servers/programs/table.ts';
import { LATEST_RELEASE, provideRelease } from '../../../../harness/servers/release.ts';
import { commandsOf } from '../../../../harness/guide.ts';
import { ADDRESS, forward, SLOWLY } from './guest.ts';
import { filledIn, splitAt, useGuest } from './part.ts';
import { providePinned, SCRIPTS } from './system.ts';

const [UNPACK, LINK] = splitAt(commandsOf('deploy', 'Installing')[0], 'ln -s');
const [ENABLE, SECURE] = commandsOf('deploy', 'One machine');
const [UNPACK_NEW, SWITCH] = splitAt(commandsOf('upgrading', 'Upgrading Holdfast')[0], 'systemctl stop');
const [CREATE, ON_EACH, USE] = commandsOf('deploy', 'Three machines');
// The lines before it download etcd.
const INSTALL = `cd prod\n${splitAt(ON_EACH, 'cluster install')[1]}`;
const [RENEW] = commandsOf('deploy', 'Renewing the certificates');
const [RENEW_ONE, CHANGE_MEMBERS] = commandsOf('deploy', 'Replacing a machine');
const [BACKUP] = commandsOf('backups', 'Taking a backup');
const [PREPARE, LOAD] = commandsOf('backups', 'Three machines');

const [M1, M2, M3] = [ADDRESS, '10.0.2.16', '10.0.2.17'];
const ADMIN = 'set -a; . prod/admin.env; set +a\n';
const UNITS = 'holdfast-etcd holdfast';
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
  for (const claim of granted) await expectToBeHeld(claim);
  const last = granted.at(-1)!;
  await decided(() => client.release(last.name, last.lockToken));
  expect((await acquire(last.name)).fencingToken).toBeGreaterThan(last.fencingToken);
}

async function expectToBeHeld({ name, lockToken, fencingToken }: Claim): Promise<void> {
  expect((await decided(() => client.renew(name, lockToken))).body).toMatchObject({ name, fencingToken });
}

/** The client reaches the guest through a port of the host's loopback address. */
function connectWithTls(ca: string, apiKey: string): void {
  const check = (_: string, shown: PeerCertificate): Error | undefined => checkServerIdentity(M1, shown);
  setGlobalDispatcher(new Agent({ connect: { ca, checkServerIdentity: check } }));
  client = new HttpClient(`https://127.0.0.1:${port}`, apiKey);
}

/** Without uWebSockets.js, the server would fall back to node:http. */
async function expectUwsOn(node: string): Promise<void> {
  const folder = `/proc/${await guest.run('systemctl show --property MainPID --value holdfast')}`;
  expect(await guest.run(`readlink ${folder}/exe`)).toBe(node);
  expect(await guest.run(`grep uws ${folder}/maps`)).toContain('uws.node');
}

/** Starts a unit for another machine, whose files are in /etc/NAME-holdfast. */
function startCopy(name: string, unit: string, program = '/opt/holdfast'): Promise<string> {
  return guest.run(`chown -R holdfast /etc/${name}-holdfast
    sed -i s,/etc/holdfast,/etc/${name}-holdfast, /etc/${name}-holdfast/*.env
    sed -E 's,(/etc/|/var/lib/|StateDirectory=|Before=|SyslogIdentifier=)holdfast,\\1${name}-holdfast,g' \\
      ${program}/deploy/systemd/${unit}.service > /etc/systemd/system/${name}-${unit}.service
    systemctl enable --now ${name}-${unit}`);
}

/** Removes the units, settings and data of all machines. */
function wipe(): Promise<string> {
  return guest.run(`cd /etc/systemd/system; units=$(echo *holdfast*.service)
    systemctl kill --signal KILL $units || true; systemctl disable --now $units
    rm -rf $units /etc/*holdfast /var/lib/*holdfast*; systemctl daemon-reload`);
}

/** etcd rejects changes until its members have been connected for 5 s. */
async function changeMembers(environment: string, commands: string): Promise<void> {
  for (const command of commands.trim().split('\n'))
    await until(() => guest.run(`${environment}\n(${command}\n) | tee printed`), SLOWLY);
}

it('boots a machine without Node', async () => {
  const files = join(guest.opt, 'test');
  await packArchive(guest.folder, files);
  await packServer(guest.folder, files);
  await guest.beforeBoot(`${UNPACK}sha256sum ${FILES.program} > SHA256SUMS\n${UNPACK_NEW} true
    mkdir /opt/npm; tar xzf ${FILES.server} -C /opt/npm --strip-components 1; npm ci --omit=dev --prefix /opt/npm`);
  const { path: release } = await provideRelease(LATEST_RELEASE);
  await guest.onHost(`mkdir opt/older; cp -a '${release}'/{deploy,dist,node_modules,package.json} opt/older`);
  const programs = [
    await providePinned('etcd'),
    await providePinned('etcdctl'),
    (await provideTool('etcdutl')).path,
  ];
  await guest.addPrograms(...programs, join(SCRIPTS, 'files-of-0.13.0.sh'));
  await guest.create(forward(port, 7420));
  await guest.run(`mv /usr/local/bin/node .\n${LINK}`);
});

describe('one machine', () => {
  it('runs the archive', async () => {
    expect(await guest.run(ENABLE)).toContain('it is mine');
    await expectUwsOn('/opt/holdfast/libexec/node');
    expect(await guest.run('sudo holdfast doctor')).toMatch(/^ok +machine\.port.*is ready/m);
  });

  it('serves other machines, with TLS and keys', async () => {
    const ca = await guest.run(`openssl req -x509 -newkey ed25519 -noenc -keyout key.pem \\
      -subj /CN=holdfast -addext subjectAltName=IP:${M1} | tee cert.pem`);
    connectWithTls(ca, keyIn(await guest.run(SECURE)));
    await acquire('secured');
    expect((await new HttpClient(client.url).acquire('secured')).status).toBe(401);
  });

  it('loses no grant in a power cut', expectGrantsToSurvivePowerCut);
});

describe('three machines', () => {
  const pids = (): Promise<string> => guest.run(`systemctl show --property MainPID --value ${UNITS}`);

  it('says how to get etcd, and changes nothing without it', async () => {
    await wipe();
    await guest.run('userdel holdfast');
    await guest.run(filledIn(CREATE, { '10.0.0.1': M1, '10.0.0.2': M2, '10.0.0.3': M3 }));
    await expect(guest.run(INSTALL)).rejects.toThrow(/etcd is not installed.*curl/s);
    await guest.run('test ! -e /etc/holdfast; ln -s /opt/test/programs/usr/local/bin/* /usr/local/bin');
  });

  it('starts while etcd has no quorum, which the doctor reports', async () => {
    await guest.run(INSTALL);
    expect(await guest.run(`systemctl is-active ${UNITS}`)).toBe('active\nactive');
    await expect(guest.run('sudo holdfast doctor')).rejects.toThrow(/^fail +etcd\./m);
  });

  it('becomes ready with the others', async () => {
    for (const name of ['m2', 'm3']) {
      await guest.run(`cp -r prod/${name} /etc/${name}-holdfast`);
      await startCopy(name, 'holdfast-etcd');
    }
    expect(await guest.run(USE)).toContain('it is mine');
    connectWithTls(await guest.run('cat prod/ca.crt'), keyIn(await guest.run('cat prod/admin.env')));
    await expectUwsOn('/opt/holdfast/libexec/node');
    expect(await guest.run(`curl -sS http://${M1}:2381/metrics`)).toContain('etcd_server_has_leader 1');
    expect(await guest.run('sudo holdfast doctor')).toMatch(/^ok +etcd\.data.*\b[\da-f]{16}\b/m);
  });

  it("runs the doctor's checks as the service's user, or not at all", async () => {
    await expect(guest.run('sudo -u nobody holdfast doctor')).rejects.toThrow(/^fail +service.*sudo/m);
    await guest.run('chown root /etc/holdfast/cluster-key');
    await expect(guest.run('sudo holdfast doctor --offline')).rejects.toThrow(/^fail .*cluster-key/m);
    await guest.run('chown holdfast /etc/holdfast/cluster-key');
  });

  it('keeps a changed keys file when it is installed again', async () => {
    const keys = '/etc/holdfast/keys.yaml';
    await guest.run(`sudo -u holdfast holdfast keys create --principal later --right read --file ${keys}`);
    await guest.run(INSTALL);
    expect(await guest.run(`cat ${keys}`)).toContain('later');
  });

  it('shows renewed certificates without a restart', async () => {
    const [before, held] = [await pids(), await acquire('renewed')];
    await guest.run(RENEW + INSTALL);
    for (const [file, listener] of Object.entries({ 'server.pem': 7420, 'etcd.pem': 2379 })) {
      const renewed = await guest.run(`openssl x509 -in prod/m1/${file}`);
      const connect = `openssl s_client -connect ${M1}:${listener} -cert prod/m1/etcd.pem || true`;
      await until(async () => expect(await guest.run(connect)).toContain(renewed), SLOWLY);
    }
    expect(await pids()).toBe(before);
    await expectToBeHeld(held);
  });

  it('loses no grant in a power cut', expectGrantsToSurvivePowerCut);

  it('serves while a machine is dead, and replaces it', async () => {
    const held = await acquire('replaced');
    await guest.run(`systemctl kill --signal KILL ${UNITS}; systemctl disable --now ${UNITS}
      rm -r /etc/holdfast /var/lib/holdfast /var/lib/holdfast-etcd`);
    await startCopy('m2', 'holdfast');
    await guest.run(`${ADMIN}holdfast wait; HOLDFAST_LOCK_TOKEN=${held.lockToken} holdfast renew replaced
      systemctl disable --now m2-holdfast`);
    await expect(guest.run(INSTALL)).rejects.toThrow('already has a member m1');

    const toM1 = { m3: 'm1', '10.0.0.5': M1 };
    await guest.run(filledIn(RENEW_ONE, toM1));
    const onM2 = filledIn(CHANGE_MEMBERS, { ...toM1, '/etc/holdfast': '/etc/m2-holdfast' });
    const [environment, commands] = splitAt(onM2, 'etcdctl');
    const id = await guest.run(`${environment}etcdctl member list | grep m1 | cut -d, -f1`);
    await changeMembers(environment, filledIn(commands, { ID: id }));
    await guest.run(`cp /etc/m2-holdfast/keys.yaml prod/m1\n${INSTALL}`);
    await guest.run(`${ADMIN}holdfast wait --url https://${M1}:7420`);
    // Now there is no quorum without the new member.
    await guest.run('systemctl stop m2-holdfast-etcd');
    await expectToBeHeld(held);
  });
});

// The commands know only the real units, so this cluster has one machine.
describe('a restore', () => {
  it('finds a member that has lost its data, and does not start', async () => {
    await wipe();
    await guest.run(`rm -r prod; holdfast cluster create m1=${M1} --out prod\n${INSTALL}`);
    connectWithTls(await guest.run('cat prod/ca.crt'), keyIn(await guest.run('cat prod/admin.env')));
    await acquire('saved');
    await guest.run(`${BACKUP}systemctl stop ${UNITS}; rm -r /var/lib/holdfast-etcd`);
    await expect(guest.run('systemctl start holdfast-etcd')).rejects.toThrow();
    expect(await guest.run('journalctl -u holdfast-etcd')).toContain('must not vote again');
  });

  it('bars Holdfast through a power cut, and starts it once the restore is accepted', async () => {
    await guest.run(filledIn(PREPARE, { '10m': '1s --accept-two-holders' }));
    await guest.cutPower();
    await guest.boot();
    await expect(guest.run('systemctl start holdfast')).rejects.toThrow('Assertion failed');
    await until(async () => expect(await guest.run(LOAD)).toMatch(/has accepted|already restored/), SLOWLY);
    expect((await decided(() => client.get('saved'))).body.held).toBe(true);
    await until(() => guest.run('test ! -e /etc/systemd/system/holdfast-restore.service'), SLOWLY);
  });
});

describe('three machines with the files of 0.13.0', () => {
  let variables = '';
  let held: Claim;
  // Until the version is raised for the next release, only the commit tells two builds apart.
  async function build(): Promise<object> {
    const { version, commit } = (await decided(() => client.call('GET', '/v1/cluster'))).body.process;
    return { version, commit };
  }

  it(`runs ${LATEST_RELEASE}, beside members that start from today's unit`, async () => {
    await wipe();
    const apiKey = keyIn(await guest.run(`files-of-0.13.0.sh ${M1} ${M2} ${M3}`));
    client = new HttpClient(`http://127.0.0.1:${port}`, apiKey);
    variables = `export HOLDFAST_API_KEY=${apiKey} URL=http://${M1}:7420\n`;
    await guest.run(`cp node /usr/local/bin; ln -sf /opt/holdfast/dist/cli/main.js /usr/local/bin/holdfast
      mv /opt/holdfast /opt/first; mv /opt/older /opt/holdfast
      systemctl enable --now /opt/holdfast/deploy/systemd/holdfast{-etcd,}.service`);
    for (const [name, address] of Object.entries({ m2: M2, m3: M3 })) {
      await guest.run(`cp -r /etc/holdfast /etc/${name}-holdfast
        printf '%s\\n' NAME=${name} ADDRESS=${address} >> /etc/${name}-holdfast/etcd.env`);
      await startCopy(name, 'holdfast-etcd', '/opt/first');
    }
    held = await acquire('kept');
  });

  it('keeps a lock through the upgrade to the archive', async () => {
    const older = await build();
    await guest.run(`rm /usr/local/bin/node\n${variables}${SWITCH}`);
    expect(await build()).toMatchObject({ version: VERSION });
    expect(await build()).not.toEqual(older);
    await expectUwsOn('/opt/holdfast/libexec/node');
    await expectToBeHeld(held);
  });

  it('runs from an npm installation', async () => {
    await guest.run(`mv node /usr/local/bin; mv /opt/npm /opt/holdfast.new\n${variables}${SWITCH}`);
    await expectUwsOn('/usr/local/bin/node');
    await expectToBeHeld(held);
  });

  it("restarts etcd with today's unit, and replaces a member", async () => {
    await guest.run('systemctl restart holdfast-etcd');
    const environment = `export ETCDCTL_ENDPOINTS=https://${M1}:2379
      export ETCDCTL_{CACERT=/etc/holdfast/ca.crt,CERT=/etc/holdfast/tls.crt,KEY=/etc/holdfast/tls.key}`;
    const id = await until(
      () => guest.run(`${environment}\netcdctl member list | grep m3 | cut -d, -f1`),
      SLOWLY,
    );
    await guest.run(
      'systemctl stop m3-holdfast-etcd; rm -r /var/lib/m3-holdfast-etcd /etc/m3-holdfast/etcd-joined',
    );
    const [commands] = commandsOf('etcd', 'Replacing a member');
    await changeMembers(environment, filledIn(commands, { e4e70136ef84cb82: id, '10.0.0.4': M3 }));
    await guest.run('grep ^ETCD_ printed >> /etc/m3-holdfast/etcd.env; systemctl start m3-holdfast-etcd');
    // Now there is no quorum without the new member.
    await guest.run('systemctl stop m2-holdfast-etcd');
    await expectToBeHeld(held);
  });
});
