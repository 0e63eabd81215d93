/** `holdfast cluster install` on one machine, in the situations that an operator meets. Nothing is started. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { addressOf, Hosts } from './hosts.ts';
import { systemOf } from './machine-system.ts';
import { shellOn } from './machines.ts';

const INSTALL = "holdfast cluster install 'my prod/m1'";
const fake = (program: string, script: string): string =>
  `mkdir fake; mount -t tmpfs tmpfs fake; cp -a /usr/local/sbin/. fake; mount --move fake /usr/local/sbin; rmdir fake
  rm /usr/local/sbin/${program}; printf '#!/bin/sh\\n%s\\n' '${script}' > /usr/local/sbin/${program}; chmod +x /usr/local/sbin/${program}`;
const hidden = (folder: string): string => `mount -t tmpfs tmpfs ${folder}`;
const changed = (script: string): string =>
  `rm -rf copy; cp -r 'my prod/m1' copy; ${script}; holdfast cluster install copy`;
const listening = (port: number): string =>
  `node -e "net.createServer().listen(${port}, () => child_process.spawn('sh', ['-c', process.argv[1]], { stdio: 'inherit' }).on('exit', process.exit))" "${INSTALL}"`;

/** In this order, on the same machine. Each script's mounts end with it. */
const STEPS = {
  'old etcd': `${fake('etcd', 'echo etcd Version: 3.5.16')}; ${INSTALL}`,
  'broken etcd': `${fake('etcd', 'exit 3')}; ${INSTALL}`,
  'no root': `setpriv --reuid=65534 --inh-caps=+dac_read_search --ambient-caps=+dac_read_search ${INSTALL}`,
  'no systemd': `${hidden('/run/systemd')}; ${INSTALL}`,
  'not unpacked': `program=$(realpath /opt/holdfast/dist/cli/main.js); mv /opt/holdfast{,.away}; trap 'mv /opt/holdfast{.away,}' EXIT
    "$program" cluster install 'my prod/m1'`,
  'whole cluster': "holdfast cluster install 'my prod'",
  'other address': "holdfast cluster install 'my prod/m2'",
  'unknown name': "holdfast cluster install 'my prod/m3'",
  'incomplete copy': changed('rm copy/cluster-key'),
  'mixed copy': changed('cp other/m1/etcd.pem copy'),
  'edited address': changed(`sed -i 's/^ADDRESS=.*/ADDRESS=10.0.0.9/' copy/etcd.env`),
  'no keys': changed('rm copy/keys.yaml'),
  "Debian's etcd": listening(2379),
  'old data': `mkdir -p /var/lib/holdfast-etcd/member; trap 'rm -r /var/lib/holdfast-etcd' EXIT; ${INSTALL}`,
  'made by hand': `mkdir /etc/holdfast; touch /etc/holdfast/holdfast.env; trap 'rm -r /etc/holdfast' EXIT; ${INSTALL}`,
  interrupted: `mkdir -p /var/lib/holdfast-etcd/lost+found; ${fake('systemctl', 'echo no bus >&2; exit 1')}; ${INSTALL}`,
  'other cluster meanwhile': 'holdfast cluster install other/m1',
  resumed: `rm /etc/holdfast/etcd-ca.crt; ${changed('chmod -R a+rwX copy; chown -R 65534 copy')}`,
  'other cluster': 'holdfast cluster install other/m1',
  'other machine': "holdfast cluster install 'my prod/m2'",
  renewed: `echo 'keys: []' > /etc/holdfast/keys.yaml; echo HOLDFAST_WORKERS=2 >> /etc/holdfast/holdfast.env
    rm /etc/holdfast/cluster-key; holdfast cluster renew 'my prod' >/dev/null; ${INSTALL}`,
  stopped: `${fake('systemctl', 'exit 3')}; ${INSTALL}`,
} as const;

export type Step = keyof typeof STEPS;

export interface Outcome {
  readonly code: number;
  readonly output: string;
  /** Afterwards: the lines of /etc/passwd, the calls of systemctl, and the files of /etc/holdfast. */
  readonly users: string;
  readonly systemctl: string;
  readonly files: Record<string, { readonly access: string; readonly text: string }>;
}

export async function runInstallation(): Promise<Record<Step, Outcome>> {
  const hosts = await Hosts.create();
  await hosts.powerOn(1);
  const machines = `m1=${addressOf(1)} m2=${addressOf(2)} m3=unknown.invalid`;
  await shellOn(
    hosts,
    1,
    `touch /etc/systemctl.log; for out in 'my prod' other; do holdfast cluster create ${machines} --out "$out"; done`,
  );
  const outcomes: Record<string, Outcome> = {};
  for (const [step, script] of Object.entries(STEPS)) {
    const ended = await shellOn(hosts, 1, script).then(
      (output) => ({ code: 0, output }),
      ({ code, stderr }: { code: number; stderr: string }) => ({ code, output: stderr }),
    );
    const etc = (name: string): string => readFileSync(`${systemOf(1)}/etc/${name}`, 'utf8');
    outcomes[step] = {
      ...ended,
      users: etc('passwd'),
      systemctl: etc('systemctl.log'),
      files: installedFiles(),
    };
  }
  return outcomes;
}

function installedFiles(): Outcome['files'] {
  const folder = `${systemOf(1)}/etc/holdfast`;
  const names = statSync(folder, { throwIfNoEntry: false }) === undefined ? [] : readdirSync(folder);
  return Object.fromEntries(
    names.map((name) => {
      const { uid, mode } = statSync(`${folder}/${name}`);
      return [
        name,
        { access: `${uid} ${(mode & 0o777).toString(8)}`, text: readFileSync(`${folder}/${name}`, 'utf8') },
      ];
    }),
  );
}
