/** Runs the command of the chart's Job as a local process, with its service account's token and a real etcd. */
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { startTestEtcd } from '../../../harness/servers/etcd.ts';
import { holdfast, type Ran } from '../../cli/command.ts';
import type { ApiServer } from './api-server.ts';

const failure = (text: string): object => ({ stdout: '', stderr: expect.stringContaining(text) });

async function useEmptyEtcd(folder: string): Promise<void> {
  const etcd = await startTestEtcd();
  onTestFinished(() => etcd.stop());
  const shards = [{ name: 's0', engine: 'etcd', endpoints: etcd.endpoints }];
  writeFileSync(join(folder, 'shards.yaml'), JSON.stringify({ shards }));
}

/** One turn of the loop of the Job whose image has this tag. `k` runs kubectl. */
async function runJobOnce(
  k: (words: string) => Promise<string>,
  server: ApiServer,
  folder: string,
  tag: string,
): Promise<Ran> {
  const jobs: any[] = JSON.parse(await k('get jobs --output json')).items;
  const { serviceAccountName, automountServiceAccountToken, containers } = jobs
    .map(({ spec }) => spec.template.spec)
    .find((pod) => pod.containers[0].image.endsWith(`:${tag}`));
  expect(automountServiceAccountToken).toBe(true);
  writeFileSync(join(folder, 'token'), await k(`create token ${serviceAccountName}`));
  const words = /until holdfast ([^;]+)/.exec(containers[0].command.at(-1))![1].split(' ');
  return holdfast([...words, '--service-account', folder], folder, {
    HOLDFAST_SHARDS: 'shards.yaml',
    KUBERNETES_SERVICE_HOST: '127.0.0.1',
    KUBERNETES_SERVICE_PORT: String(server.port),
  });
}

/** No controller runs beside this API server. */
async function finishJob(k: (words: string) => Promise<string>): Promise<void> {
  const job = (await k('get jobs --output name')).trim();
  await k(`patch ${job} --subresource status --type merge --patch '{"status":{"succeeded":1}}'`);
}

/** Returns the command that the rejection of an upgrade recommends. */
async function adviceOf(upgrade: Promise<string>): Promise<string> {
  const output = await upgrade.catch(String);
  expect(output).toContain('would create a second cluster');
  return /(?<=first run: )[^(]+/.exec(output)![0];
}

/** A Job that can't check the record, or can't write one, creates no cluster. */
async function expectNoClusterWithoutAccess(
  k: (words: string) => Promise<string>,
  runJob: () => Promise<Ran>,
): Promise<void> {
  await k('delete configmap holdfast-cluster');
  const allow = (verb: string): Promise<string> =>
    k(
      `patch role holdfast-init --type json --patch '[{"op":"add","path":"/rules/0/verbs","value":["${verb}"]}]'`,
    );
  await allow('list');
  expect(await runJob()).toMatchObject(failure("can't read the ConfigMap"));
  await allow('get');
  expect(await runJob()).toMatchObject(failure("can't write the ConfigMap"));
}

/** @param startOver the guide's commands */
export async function rehearseInitJobs(
  shell: (commands: string) => Promise<string>,
  server: ApiServer,
  folder: string,
  values: string,
  startOver: string,
): Promise<void> {
  const k = (words: string): Promise<string> => shell(`kubectl --namespace init ${words}`);
  const helm = (words: string): Promise<string> => shell(`helm --namespace init ${words}`);
  const chart = `holdfast deploy/helm ${values}`;
  const recorded = (): Promise<string> =>
    k('get configmap holdfast-cluster --ignore-not-found --output jsonpath={.data.clusterId}');
  const runJob = (tag: string): Promise<Ran> => runJobOnce(k, server, folder, tag);

  cpSync(server.certificate, join(folder, 'ca.crt'));
  writeFileSync(join(folder, 'namespace'), 'init');
  await useEmptyEtcd(folder);

  // The first install has a wrong image, so its Job never runs. The upgrade's does.
  await helm(`install ${chart} --create-namespace --set image.tag=wrong`);
  await helm(`upgrade ${chart} --set image.tag=right`);
  const created = await runJob('right');
  const first = await recorded();
  expect(created).toMatchObject({ code: 0, stdout: `the shards have cluster ${first}\n` });

  // An existing cluster without a record, as from an older chart, gets one with its next upgrade.
  await k('delete configmap holdfast-cluster');
  await helm(`upgrade ${chart} --set image.tag=next`);
  expect(await runJob('next')).toMatchObject({ code: 0 });
  expect(await recorded()).toBe(first);

  // A finished Job shows that there was a cluster, so an upgrade without the record is rejected until that is back.
  await finishJob(k);
  await k('delete configmap holdfast-cluster');
  const upgrade = (): Promise<string> => helm(`upgrade ${chart} --set image.tag=later`);
  await shell(await adviceOf(upgrade()));
  await upgrade();
  expect(await runJob('later')).toMatchObject({ code: 0 });
  expect(await recorded()).toBe(first);
  await finishJob(k);

  // Starting over makes a new Job, because a finished one never runs again. It records the new cluster.
  await useEmptyEtcd(folder);
  const jobUid = (): Promise<string> => k('get jobs --output jsonpath={.items[*].metadata.uid}');
  const finished = await jobUid();
  await shell(
    startOver
      .replaceAll('--namespace holdfast', '--namespace init')
      .replace('--values my-values.yaml', `${values} --set image.tag=later`),
  );
  expect(await jobUid()).not.toContain(finished);
  const restarted = await runJob('later');
  const id = await recorded();
  expect(restarted).toMatchObject({ code: 0, stdout: `the shards have cluster ${id}\n` });
  expect(id).not.toBe(first);

  // etcd loses its disk. Neither a rollback to revision 1 nor a sync creates a cluster.
  await useEmptyEtcd(folder);
  await helm('rollback holdfast 1');
  expect(await runJob('wrong')).toMatchObject(failure('the ConfigMap holdfast-cluster shows'));
  await helm('uninstall holdfast');
  await helm(`template ${chart} --kube-version 1.30.0 --set image.tag=synced | kubectl apply -f -`);
  expect(await runJob('synced')).toMatchObject(failure('the ConfigMap holdfast-cluster shows'));
  expect(await recorded()).toBe(id);

  await expectNoClusterWithoutAccess(k, () => runJob('synced'));
  const withId = { HOLDFAST_CLUSTER_ID: id };
  const expecting = await holdfast(['shards', 'init', '--shards', 'shards.yaml'], folder, withId);
  expect(expecting).toMatchObject(failure('the shards are empty'));
}
