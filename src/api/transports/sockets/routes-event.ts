/** The event `routes`, which tells a client with direct routing how names hash, and which slots this process owns. */
import type { Routing } from '../../../cluster/routing/routing.ts';
import { SlotSet } from '../../../platform/slot-set.ts';
import {
  Event,
  OpResponse,
  ResponseBytes,
  Section,
  writeResponse,
} from '../../../protocol/binary/response.ts';
import { DEFAULT_NAMESPACE } from '../../../protocol/caller.ts';
import type { HashKey } from '../../../storage/slots/hash.ts';
import type { PlaceSlots } from '../../../storage/slots/places.ts';
import { NO_ID } from './binary-socket.ts';

export interface RouteLayout {
  readonly process: string;
  /** Never log it: see docs/operating/security.md. */
  readonly hashKey: HashKey;
  /** A cluster without places has one, with an empty name. */
  readonly places: readonly PlaceSlots[];
}

/** Returns the slots of this process as a bitmap in base64. */
export function ownedSlots({ map, slots }: Pick<Routing, 'map' | 'slots'>): string {
  const owned = new SlotSet();
  for (let slot = 0; slot < slots; slot++) {
    const term = map.at(slot);
    if (term !== undefined && map.isOwn(term)) owned.add(slot);
  }
  return Buffer.from(owned.bytes).toString('base64');
}

export function routesEvent(layout: RouteLayout, namespace: string, owned: string): Uint8Array {
  const { process, hashKey } = layout;
  const places = layout.places.map(({ name, slots }) => ({ name, slots }));
  const event = new OpResponse();
  event.id = NO_ID;
  event.status = Event.routes;
  event.sections = Section.detail;
  event.detailBytes = Buffer.from(
    JSON.stringify({
      process,
      hashKey: [hashKey.k0, hashKey.k1],
      namespace: namespace === DEFAULT_NAMESPACE ? '' : namespace,
      places,
      owned,
    }),
  );
  event.detailLength = event.detailBytes.length;
  const out = new ResponseBytes(new ArrayBuffer(32));
  writeResponse(out, event);
  return out.bytes.subarray(0, out.length);
}
