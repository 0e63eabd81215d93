/** Ways to forget an ended token although a copy of its acquire can still arrive (mutations.ts). */
import type { Mutation } from './mutation.ts';

export const SENT_ONCE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'every release counts as sent once',
    file: 'src/lock/table/rows.ts',
    find: 'if ((opFlags & KindFlag.sentOnce.bit) === 0) return true;',
    replace: '',
    tests: 'test/lock/sent-once',
  },
  {
    name: 'a client says "sent once" although its acquire was duplicated',
    file: 'test/sim/actors/actor.ts',
    find: 'isFirst && record.copies === 0 && ',
    replace: '',
    profile: 'kills',
    seeds: 60,
  },
  {
    name: '"sent once" is ignored',
    file: 'src/lock/table/rows.ts',
    find: '(opFlags & KindFlag.sentOnce.bit) === 0',
    replace: 'true',
    tests: 'test/lock/sent-once',
  },
  {
    name: '"sent once" counts although the server resent the acquire',
    file: 'src/lock/table/rows.ts',
    find: '(arena.u32[2 * at + MORE] & MAY_HAVE_COPY) !== 0 || ',
    replace: '',
    tests: 'test/lock/sent-once',
  },
  {
    name: '"sent once" counts for a claim from before a takeover',
    file: 'src/lock/table/rows.ts',
    find: ' || arena.f64[at] <= servedFrom',
    replace: '',
    tests: 'test/lock/sent-once',
  },
  {
    name: 'an expired claim leaves no ended token',
    file: 'src/lock/transitions.ts',
    find: '!isPending && mustRemember',
    replace: '!isPending && mustRemember && reason !== EndReason.expired',
    tests: 'test/lock/sent-once',
  },
];
