import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { RequestTable } from '../../../../src/api/transports/sockets/request-table.ts';
import { KeptRequest } from '../../../../src/protocol/json/kept-request.ts';

const CLIENT_IDS = [...Array(40).keys(), 2 ** 31 - 1, 2 ** 31, 2 ** 32, 2 ** 32 + 1, '0', '1', 'a'];

test.each([0, 2 ** 31 - 9, 2 ** 32 - 9])(
  'behaves like a Map from id %i on, and a removed id never matches again',
  async (lastId) => {
    const property = fc.property(fc.array(fc.constantFrom(...CLIENT_IDS), { size: 'large' }), (steps) => {
      const table = new RequestTable();
      table['lastId'] = lastId;
      const model = new Map<number | string, KeptRequest>();
      const removed: number[] = [];
      for (const clientId of steps) {
        const open = model.get(clientId);
        if (open === undefined) {
          model.set(clientId, new KeptRequest(clientId, false, 0));
          table.add(model.get(clientId)!);
        } else {
          expect(table.remove(open.id)).toBe(open);
          model.delete(clientId);
          removed.push(open.id);
        }
      }
      for (const id of removed) expect(table.remove(id)).toBeUndefined();
      expect(CLIENT_IDS.filter((id) => table.has(id))).toEqual(CLIENT_IDS.filter((id) => model.has(id)));
      expect(new Set(table.all())).toEqual(new Set(model.values()));
      expect(table.size).toBe(model.size);
    });
    await fc.assert(property, { numRuns: 300 });
  },
);

test('the table still works after it has grown and been emptied', () => {
  const table = new RequestTable();
  for (const count of [5_000, 3]) {
    const requests = Array.from({ length: count }, (_, i) => new KeptRequest(i << 16, true, 0));
    for (const request of requests) table.add(request);
    expect(requests.every(({ clientId }) => table.has(clientId))).toBe(true);
    expect(requests.every((request) => table.remove(request.id) === request)).toBe(true);
    expect([table.size, table.has(0)]).toEqual([0, false]);
  }
});
