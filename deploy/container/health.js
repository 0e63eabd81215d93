/**
 * The container's health check. `node health.js /readyz` exits with 0 if the local Holdfast returns 200. It takes
 * the address and TLS settings from the same environment variables as Holdfast. A second argument overrides the
 * port, for a sink.
 */
import * as http from 'node:http';
import * as https from 'node:https';

const RESPONSE_MS = 2_000;

const { HOLDFAST_HOST, HOLDFAST_PORT, HOLDFAST_TLS_CERT } = process.env;
const request = (HOLDFAST_TLS_CERT ? https : http).get({
  // On Linux, connecting to 0.0.0.0 reaches the local machine.
  host: HOLDFAST_HOST || '127.0.0.1',
  port: process.argv[3] || HOLDFAST_PORT || 7420,
  path: process.argv[2],
  timeout: RESPONSE_MS,
  // Skip verification, because the certificate names the service and not this address.
  rejectUnauthorized: false,
});
request.on('response', ({ statusCode }) => process.exit(statusCode === 200 ? 0 : 1));
request.on('timeout', () => process.exit(1));
request.on('error', () => process.exit(1));
