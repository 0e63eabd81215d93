import { describeService } from './api/service.ts';

describeService('etcd');
