/**
 * Chooses TCP ports on 127.0.0.1 for the servers of `holdfast up`, the tests and the benchmarks.
 *
 * A port looks free until its server has started, and again while that server restarts. To keep other
 * processes from choosing it then, this process binds the UDP port of the same number until it exits.
 */
import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';

/** Above every port that `fetch` blocks, and below the ephemeral ports of Linux and macOS. */
const PORTS_FROM = 10_100;
const PORTS_TO = 32_768;
let nextPort = randomInt(PORTS_TO - PORTS_FROM);

/**
 * Reserves `count` ports. They lie below the range from which the system assigns ports to outgoing
 * connections, which ignore the reservation.
 */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  for (let attempts = 0; ports.length < count; attempts++) {
    if (attempts > PORTS_TO - PORTS_FROM) throw new Error(`no free port from ${PORTS_FROM} to ${PORTS_TO}`);
    const port = PORTS_FROM + (nextPort++ % (PORTS_TO - PORTS_FROM));
    if (await reserve(port)) ports.push(port);
  }
  return ports;
}

/** Reserves `port` if possible, and otherwise any free port. */
export async function portOrAnyFree(port: number): Promise<number> {
  return (await reserve(port)) ? port : (await freePorts(1))[0];
}

/** Returns false if the port is in use or already reserved. */
export async function reserve(port: number): Promise<boolean> {
  const socket = createSocket('udp4').unref();
  const isUnreserved = await new Promise<boolean>((resolve) => {
    // Where UDP is forbidden, only the TCP check remains.
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(error.code !== 'EADDRINUSE'));
    socket.bind(port, '127.0.0.1', () => resolve(true));
  });
  if (isUnreserved && (await isFree(port))) return true;
  socket.close();
  return false;
}

/** Returns whether a server could listen on the port now, whether or not it is reserved. */
export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}
