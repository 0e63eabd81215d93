/** The clock, timers and sockets of Node or of a browser. */
import { clockOf } from './locks/deadline.ts';
import { inNoRequest } from './no-request.ts';
import { warn } from './options.ts';
import { sendHttp } from './transport/any-socket.ts';
import type { Host } from './transport/host.ts';
import { openSocket } from './transport/socket.ts';
import type { Access, SendHttp } from './transport/web-socket.ts';
import { Timers, TURN_END } from './timers.ts';

export function senderOf({ trust, keyHint }: Access): SendHttp {
  if (!keyHint) return (url, request) => sendHttp(url, request, trust);
  return async (url, request) => {
    const response = await sendHttp(url, request, trust);
    return response.status === 401 ? { ...response, keyHint } : response;
  };
}

export function systemHost(access: Access = {}): Host {
  const timers = new Timers();
  const clock = clockOf(
    () => performance.now(),
    () => Date.now(),
  );
  return {
    now() {
      // Every call reads the clock, even one that starts no timer because one is pending.
      timers.recover();
      return clock();
    },
    // Node warns about a negative delay.
    after: (delayMs, run) => inNoRequest(() => timers.start(Math.max(0, delayMs), run)),
    atTurnEnd: (run) => void timers.start(TURN_END, run),
    warn,
    random: Math.random,
    openSocket: (url, apiKey, events, turn, protocols) =>
      inNoRequest(() => openSocket(url, apiKey, events, turn, protocols, access)),
    sendHttp: senderOf(access),
  };
}
