/**
 * A bare uWebSockets.js server that responds "hello" to every request. It shows the limit of HTTP on this
 * machine. Its only argument is the port.
 */
import { loadUws } from '../../../src/api/transports/listeners/load-uws.ts';

const port = Number(process.argv[2]);
loadUws()
  .App()
  .any('/*', (response) => void response.end('hello'))
  .listen('127.0.0.1', port, (socket) => {
    if (socket === false) process.exit(1);
    process.stdout.write('listening\n');
  });
process.on('disconnect', () => process.exit());
