import { once } from 'node:events';
import { createSecureServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { selfSigned } from '../../harness/servers/self-signed.ts';
import { HttpTransport } from '../../loadtest/clients/http.ts';

test('the driver speaks HTTP/1.1 to a balancer that offers HTTP/2', async () => {
  const certificate = await selfSigned('balancer', { hosts: ['127.0.0.1'], isAuthority: true });
  const trusted = getCACertificates();
  setDefaultCACertificates([certificate.cert]);
  const versions: string[] = [];
  const server = createSecureServer({ ...certificate, allowHTTP1: true }, (request, response) => {
    versions.push(request.httpVersion);
    response.end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const transport = new HttpTransport([{ url, apiKey: undefined, clusterId: undefined }], 1, 1, () => {});
  onTestFinished(() => {
    transport.end();
    server.close();
    setDefaultCACertificates(trusted);
  });
  await transport.open();
  expect(versions).toEqual(['1.1']);
});
