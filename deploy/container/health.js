/**
 * The health check of the container image: `node health.js /readyz` ends with 0 if the Holdfast of
 * this container answers 200. It finds the address and TLS in the variables that Holdfast reads.
 */
import * as http from 'node:http';
import * as https from 'node:https';

const RESPONSE_MS = 2_000;

const { HOLDFAST_HOST, HOLDFAST_PORT, HOLDFAST_TLS_CERT } = process.env;
const request = (HOLDFAST_TLS_CERT ? https : http).get({
  // Linux takes 0.0.0.0 as this machine.
  host: HOLDFAST_HOST || '127.0.0.1',
  port: HOLDFAST_PORT || 7420,
  path: process.argv[2],
  timeout: RESPONSE_MS,
  // The certificate names the service, not this address.
  rejectUnauthorized: false,
});
request.on('response', ({ statusCode }) => process.exit(statusCode === 200 ? 0 : 1));
request.on('timeout', () => process.exit(1));
request.on('error', () => process.exit(1));
