/** No fault of one machine costs a healthy client its lock: the cases of the first level of CI. */
import { test } from 'vitest';
import { COMMON } from '../../../harness/network/faults.ts';
import { expectToSurvive, sandboxMissing } from './expectations.ts';

test.skipIf(sandboxMissing).each(COMMON)("%s on the machine of etcd's %s", expectToSurvive);
