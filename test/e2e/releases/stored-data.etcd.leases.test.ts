import { describe } from 'vitest';
import { startTestEtcd } from '../../../harness/servers/etcd.ts';
import { LATEST_RELEASE } from '../../../harness/servers/release.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { opensWhole } from './stored/opens-whole.ts';

describe.skipIf(etcdMissing)('data of the latest release in etcd', () =>
  opensWhole(LATEST_RELEASE, startTestEtcd),
);
