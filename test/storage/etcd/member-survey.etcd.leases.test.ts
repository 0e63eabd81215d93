/** What a survey finds in a real etcd of three members. The tests build on each other. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { type EtcdCluster, leaderOf, shardOn, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import type { MemberSurvey } from '../../../src/platform/member-survey.ts';
import { openEtcdMemberSurvey } from '../../../src/storage/etcd/member-survey.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';

const ALL_WELL = { down: new Map(), alarms: [] };

describe.skipIf(etcdMissing)('a survey of the members', () => {
  let etcd: EtcdCluster;

  beforeAll(async () => {
    etcd = await startTestEtcd({ members: 3 });
  });
  afterAll(() => Promise.all(etcd.members.map((member) => member.kill())).then(() => etcd.stop()));

  function open(endpoints = etcd.endpoints): MemberSurvey {
    const survey = openEtcdMemberSurvey(shardOn({ ...etcd, endpoints }));
    onTestFinished(() => survey.close());
    return survey;
  }

  async function post(path: string, body: object): Promise<any> {
    const response = await fetch(`${etcd.endpoints[0]}/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    expect(response.status).toBe(200);
    return response.json();
  }

  it('ignores an endpoint that stands for no member', async () => {
    const survey = open([...etcd.endpoints, `http://127.0.0.1:${(await freePorts(1))[0]}`]);
    await until(async () => expect(await survey.ask()).toEqual(ALL_WELL));
  });

  it('finds an alarm', async () => {
    const survey = open();
    const alarm = { memberID: (await post('maintenance/status', {})).header.member_id, alarm: 'NOSPACE' };
    await post('maintenance/alarm', { ...alarm, action: 'ACTIVATE' });
    expect(await survey.ask()).toEqual({ ...ALL_WELL, alarms: ['NOSPACE'] });
    await post('maintenance/alarm', { ...alarm, action: 'DEACTIVATE' });
    await until(async () => expect(await survey.ask()).toEqual(ALL_WELL));
  });

  it('names a dead member, and blames none once the shard has no quorum', async () => {
    const survey = open();
    const leader = await leaderOf(etcd);
    const [first, second] = etcd.members.filter((member) => member !== leader);
    await first.kill();
    const down = new Map([[etcd.endpoints[etcd.members.indexOf(first)], 'connection refused']]);
    await until(async () => expect(await survey.ask()).toEqual({ down, alarms: [] }));
    await second.kill();
    await until(async () => expect(await survey.ask()).toEqual(ALL_WELL));
  });
});
