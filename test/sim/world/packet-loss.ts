import type { Random } from '../../../harness/random.ts';

/** Linux resends a packet after at least this time, which doubles with each further loss. */
const RESEND_MS = 200;
const RESENDS_MAX = 6;

/** How much later a message arrives over TCP if this share of the packets is lost. */
export function resendDelayMs(random: Random, loss: number): number {
  let resends = 0;
  if (loss > 0) while (resends < RESENDS_MAX && random.chance(loss)) resends++;
  return RESEND_MS * (2 ** resends - 1);
}
