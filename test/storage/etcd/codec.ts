/** The codec of etcd3, to compare Holdfast's with: it reads etcd's own rpc.proto. */
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

export interface Method {
  requestDeserialize(bytes: Buffer): Record<string, unknown>;
  responseSerialize(message: object): Buffer;
}

const ofEtcd3 = createRequire(createRequire(import.meta.url).resolve('etcd3'));
const proto = join(dirname(ofEtcd3.resolve('etcd3/package.json')), 'proto/rpc.proto');
const loader = ofEtcd3('@grpc/proto-loader') as {
  loadSync(path: string, options: object): Record<string, unknown>;
};
const definition = loader.loadSync(proto, { keepCase: true, longs: String, enums: String, oneofs: true });

export function method(service: string, name: string): Method {
  return (definition[`etcdserverpb.${service}`] as Record<string, Method>)[name];
}
