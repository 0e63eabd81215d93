/**
 * The ops of the reference model. Each method has the documented rules of one op, in
 * the order in which they apply.
 */
import { hashOf, isOnStub, keyOf, type OpWords } from '../op-words.ts';
import { isOpenTo, limitOf, type Lock, mayHave, type Member, modeOf, newTimes, type Stub } from './rows.ts';
import { isSame, ReferenceSlot } from './slot.ts';
import type { OpResult } from '../slot-rig.ts';

type OpResponse = Omit<OpResult, 'changed'>;

export class Reference extends ReferenceSlot {
  run(words: OpWords): OpResult {
    const before = this.counter;
    const op = { receivedAt: this.now, ...words };
    const response = isOnStub(op) ? this.session(op) : this.decide(op);
    const result = { ...response, changed: this.counter > before };
    this.work();
    return result;
  }

  private decide(op: OpWords): OpResponse {
    switch (op.kind) {
      case 'acquire':
        return this.acquire(op);
      case 'renew':
        return this.renew(op);
      case 'downgrade':
        return this.downgrade(op);
      case 'release':
        return this.release(op);
      case 'get': {
        const lock = this.settle(op.name);
        return {
          ...say(200),
          ...this.tellLock(lock),
          ...(lock.shown.length > 0 && { holders: lock.shown.length }),
        };
      }
      case 'verify':
        return this.verify(op);
      case 'cancel':
        return this.cancel(op);
      default:
        return this.force(op);
    }
  }

  // ---- acquire

  private acquire(op: OpWords): OpResponse {
    const [sessionKey, batchKey] = [stubKey(op, 'session'), stubKey(op, 'batch')];
    for (const key of [sessionKey, batchKey]) {
      const stub = this.stubs.get(key ?? '');
      if (stub === undefined || stub.times.freeAt > this.now) continue;
      this.closeStub(stub);
      break;
    }
    const lock = this.settle(op.name);
    const known = lock.members.find((member) => member.token === op.token);
    if (known !== undefined) return this.repeat(op, lock, known, sessionKey);
    if (!this.remembers(op.name, op.token!)) return this.acquireNew(op, lock);
    const poll = this.pollOf(op);
    if (poll === undefined || op.flags?.includes('keyed')) return say(410, 'not_held');
    const isFresh = (op.receivedAt ?? this.now) > poll.releasedAt && !op.flags?.includes('resumed');
    if (isFresh) poll.steps += 'A';
    const isNewTry = isFresh && /(R+)[AC]+\1A+$/.test(poll.steps);
    if (!isNewTry && (poll.steps.includes('C') || op.waitMs || mayHave(op, lock, lock.waiters)))
      return say(410, 'not_held');
    const response = this.acquireNew(op, lock);
    if (response.code === '') poll.steps += 'C';
    return response;
  }

  private pollOf({ name, token }: OpWords): { steps: string; releasedAt: number } | undefined {
    const poll = this.polls.get(`${hashOf(name)} ${token}`);
    return poll !== undefined && this.now - poll.releasedAt < this.keepMs ? poll : undefined;
  }

  private acquireNew(op: OpWords, lock: Lock): OpResponse {
    const [sessionKey, batchKey] = [stubKey(op, 'session'), stubKey(op, 'batch')];
    if (lock.rule !== undefined && !goTogether(lock.rule.op, op))
      return { ...say(409, 'mode_conflict'), ...this.tellLock(lock) };
    const session = this.stubs.get(sessionKey ?? '');
    const mayMake = (op.flags?.includes('newStub') ?? false) && !this.wasClosed(sessionKey ?? '');
    if (sessionKey !== undefined && (session === undefined ? !mayMake : !isOpenTo(session, op)))
      return say(410, 'session_ended');
    if (batchKey !== undefined && !this.stubs.has(batchKey) && this.wasClosed(batchKey))
      return say(410, 'not_held');
    const granted = mayHave(op, lock, lock.waiters);
    if (!granted && ((op.waitMs ?? 0) === 0 || batchKey !== undefined))
      return { ...say(409, 'lock_held'), ...this.tellLock(lock) };
    const member = this.newMember(op, sessionKey, batchKey);
    return granted ? this.grant(lock, member) : this.queue(lock, member);
  }

  private newMember(op: OpWords, sessionKey: string | undefined, batchKey: string | undefined): Member {
    const principal = op.principal ?? '';
    const ttlMs = op.ttlMs ?? 30_000;
    const find = (key: string | undefined, of: Stub['of'], ms: number) =>
      key === undefined ? undefined : (this.stubs.get(key) ?? this.makeStub(key, of, principal, ms));
    const session = find(sessionKey, 'stub', ttlMs);
    const batch = find(batchKey, 'batch', 10_000);
    return {
      op,
      name: op.name,
      token: op.token!,
      session,
      batch,
      number: ++this.counter,
      ttlMs: session?.ttlMs ?? ttlMs,
      metadata: op.metadata ?? '',
      times: newTimes(),
      listening: false,
      until: Infinity,
      attached: undefined,
      isSilent: false,
    };
  }

  private grant(lock: Lock, member: Member): OpResponse {
    lock.holders.push(member);
    const hasOwnTime = member.session === undefined && member.batch === undefined;
    if (hasOwnTime) this.startTimes(lock, member);
    member.listening = wantsEvents(member.op);
    return { ...say(201), ...tell(member), armable: hasOwnTime };
  }

  private queue(lock: Lock, member: Member): OpResponse {
    lock.waiters.push(member);
    this.attach(member, member.op);
    for (const holder of lock.holders)
      if (holder.listening) this.notifications.push({ what: 'contended', of: holder.number });
    return { ...say(0), queued: lock.waiters.length };
  }

  private attach(member: Member, op: OpWords): void {
    member.attached = {
      connection: op.connection ?? 0,
      attempt: op.attempt ?? 0,
      events: wantsEvents(op),
    };
    member.isSilent = false;
    member.until = op.receivedAt! + op.waitMs!;
  }

  private repeat(op: OpWords, lock: Lock, member: Member, sessionKey: string | undefined): OpResponse {
    if (!isSame(member, op, sessionKey)) return say(422, 'idempotency_mismatch');
    const waits = lock.waiters.includes(member);
    if (!waits && member.batch === undefined) {
      member.listening ||= wantsEvents(op);
      return { ...say(200), ...tell(member) };
    }
    if (!waits || (op.waitMs ?? 0) === 0) return { ...say(409, 'lock_held'), ...this.tellLock(lock) };
    const { attached } = member;
    const same = attached?.connection === (op.connection ?? 0) && attached.attempt === (op.attempt ?? 0);
    if (attached !== undefined && !same)
      this.notifications.push({ what: 'rejected', of: attached.attempt, more: 'cancelled' });
    this.attach(member, op);
    this.grantWaiting(op.name, member);
    if (lock.waiters.includes(member)) return { ...say(0), queued: lock.waiters.indexOf(member) + 1 };
    return { ...say(201), ...tell(member), armable: member.session === undefined };
  }

  // ---- ops with a token

  /** Finds the holder or waiter with this token and principal, if it has not expired. */
  private mine(op: OpWords): { lock: Lock; member: Member | undefined } {
    const lock = this.settle(op.name);
    const member = lock.members.find((one) => one.token === op.token && isOpenTo(one.op, op));
    return { lock, member };
  }

  private renew(op: OpWords): OpResponse {
    const { lock, member } = this.mine(op);
    if (member === undefined || lock.waiters.includes(member) || member.batch !== undefined)
      return say(410, 'not_held');
    if (member.session !== undefined) return say(409, 'session_bound');
    const ttlMs = op.ttlMs ?? member.ttlMs;
    if (ttlMs !== member.ttlMs || op.metadata) this.counter++;
    member.ttlMs = ttlMs;
    if (op.metadata) member.metadata = op.metadata;
    member.times.freeAt = Infinity;
    member.times.away++;
    member.listening ||= wantsEvents(op);
    const { number } = member;
    this.willLand(member.times, ttlMs, () => !lock.holders.includes(member) || member.number !== number);
    return { ...say(200), ...tell(member), armable: true };
  }

  private downgrade(op: OpWords): OpResponse {
    const { lock, member } = this.mine(op);
    if (member === undefined || !lock.shown.includes(member)) return say(410, 'not_held');
    if (modeOf(member.op) === 'semaphore') return { ...say(409, 'mode_conflict'), ...this.tellLock(lock) };
    if (modeOf(member.op) === 'exclusive') {
      this.counter++;
      member.op = { ...member.op, mode: 'shared' };
      this.grantWaiting(op.name);
    }
    return { ...say(200), ...tell(member) };
  }

  private release(op: OpWords): OpResponse {
    const { lock, member } = this.mine(op);
    if (member === undefined || member.batch !== undefined) return this.releaseUnknown(op, lock, member);
    if (lock.waiters.includes(member)) {
      this.counter++;
      this.remember(member);
      this.leave(lock, member, 'cancelled');
    } else {
      this.endHolder(lock, member, 'released');
    }
    this.grantWaiting(op.name);
    return say(204);
  }

  /** The token ends, with two effects, unless another principal uses it. A pending claim ends too. */
  private releaseUnknown(op: OpWords, lock: Lock, pending: Member | undefined): OpResponse {
    if (op.flags?.includes('sentOnce')) return say(410, 'not_held');
    if (pending !== undefined) this.endHolder(lock, pending, 'released');
    if (!lock.members.some(({ token }) => token === op.token)) {
      this.counter += 2;
      const before = this.pollOf(op)?.steps ?? (this.remembers(op.name, op.token!) ? 'C' : '');
      this.polls.set(`${hashOf(op.name)} ${op.token}`, { steps: `${before}R`, releasedAt: this.now });
      this.remember({ name: op.name, token: op.token!, op: { ...op, flags: [] } });
    }
    if (pending !== undefined) this.grantWaiting(op.name);
    return say(410, 'not_held');
  }

  private verify(op: OpWords): OpResponse {
    const { lock, member } = this.mine(op);
    const meant =
      op.fencingToken === undefined ? member : lock.holders.find((one) => one.number === op.fencingToken);
    if (meant === undefined || !lock.shown.includes(meant)) return say(200);
    return { ...say(200), ...tell(meant), current: true };
  }

  private cancel(op: OpWords): OpResponse {
    const { lock, member } = this.mine(op);
    if (member === undefined || !lock.waiters.includes(member)) return say(410, 'not_held');
    const { attached } = member;
    if (
      attached !== undefined &&
      (attached.connection !== (op.connection ?? 0) || attached.attempt !== (op.attempt ?? 0))
    )
      return say(410, 'not_held');
    if (op.flags?.includes('silent')) this.markSilent(member);
    else {
      this.counter++;
      this.leave(lock, member, 'cancelled');
    }
    this.grantWaiting(op.name);
    return say(200);
  }

  private force(op: OpWords): OpResponse {
    const lock = this.settle(op.name);
    const all = (op.fencingToken ?? 0) === 0;
    const meant = lock.shown.filter((holder) => all || holder.number === op.fencingToken);
    if (meant.length === 0) return all ? say(200) : say(410, 'not_held');
    this.counter++;
    for (const holder of meant) this.end(lock, holder, 'forced');
    this.grantWaiting(op.name);
    return { ...say(200), released: meant.length };
  }

  private tellLock(lock: Lock): Partial<OpResponse> {
    const [oldest] = lock.shown;
    const rule = oldest ?? lock.rule;
    const mode = rule === undefined ? 'exclusive' : modeOf(rule.op);
    const limit = rule === undefined ? 0 : limitOf(rule.op);
    const retryAfterMs = lock.delay === undefined ? 0 : Math.max(0, Math.ceil(lock.delay.until - this.now));
    return {
      ...(oldest !== undefined && tell(oldest)),
      ...(lock.waiters.length > 0 && { queueLength: lock.waiters.length }),
      ...(mode !== 'exclusive' && { mode }),
      ...(limit > 0 && { limit }),
      ...(retryAfterMs > 0 && { retryAfterMs }),
    };
  }

  // ---- sessions and stubs

  private session(op: OpWords): OpResponse {
    const key = Buffer.from(keyOf(op)).toString('latin1');
    let stub = this.stubs.get(key);
    if (stub !== undefined && stub.times.freeAt <= this.now) {
      this.closeStub(stub);
      stub = undefined;
    }
    if (stub?.of === 'stub' && !isOpenTo(stub, op)) stub = undefined;
    if (op.kind === 'stubEnd') {
      const released = stub === undefined ? 0 : this.closeStub(stub);
      return { ...say(200), ...(released > 0 && { released }) };
    }
    if (op.kind === 'confirm') return this.confirm(op, stub);
    if (op.kind === 'sessionOpen') return this.openSession(op, key, stub);
    const isStub = op.kind === 'stubRenew';
    if (stub === undefined || (!isStub && !isOpenTo(stub, op))) return say(410, 'session_ended');
    const response: OpResponse = { ...say(200), fencingToken: stub.number, ttlMs: stub.ttlMs };
    if (isStub && op.ttlMs !== undefined && op.ttlMs !== stub.ttlMs) {
      this.counter++;
      stub.ttlMs = op.ttlMs;
    }
    if (isStub || op.kind === 'sessionRenew') this.renewStub(stub);
    if (op.kind === 'sessionJoin' || op.kind === 'sessionActivate') return this.join(op, stub, response);
    if (op.kind === 'sessionEnd') this.closeStub(stub);
    const slots = JSON.stringify([...stub.slots].map(([slot, active]) => [slot, active ? 1 : 0]));
    const armable = isStub || op.kind === 'sessionRenew';
    return { ...response, ttlMs: stub.ttlMs, armable, ...(!isStub && { slots }) };
  }

  private renewStub(stub: Stub): void {
    stub.times.freeAt = Infinity;
    stub.times.away++;
    this.willLand(stub.times, stub.ttlMs, () => stub.over);
  }

  private openSession(op: OpWords, key: string, stub: Stub | undefined): OpResponse {
    const principal = op.principal ?? '';
    if (stub !== undefined) {
      if (!isOpenTo(stub, op)) return say(422, 'idempotency_mismatch');
      return { ...say(200), fencingToken: stub.number, ttlMs: stub.ttlMs };
    }
    if (this.wasClosed(key)) return say(410, 'session_ended');
    const made = this.makeStub(key, 'session', principal, op.ttlMs ?? 30_000);
    this.willLand(made.times, made.ttlMs, () => made.over);
    return { ...say(201), fencingToken: made.number, ttlMs: made.ttlMs, armable: true };
  }

  private join(op: OpWords, stub: Stub, response: OpResponse): OpResponse {
    const before = stub.slots.get(op.fencingToken!);
    const active = op.kind === 'sessionActivate';
    if (before === undefined || (active && !before)) {
      this.counter++;
      stub.slots.set(op.fencingToken!, active);
    }
    return { ...response, ...(!active && before === true && { slotState: 1 }) };
  }

  private confirm(op: OpWords, stub: Stub | undefined): OpResponse {
    if (stub === undefined) return say(410, 'not_held');
    const members = this.membersOf(stub);
    if (members.length !== (op.fencingToken ?? 0)) {
      this.closeStub(stub);
      return say(410, 'not_held');
    }
    this.counter++;
    for (const { lock, member } of members) {
      member.batch = undefined;
      if (member.session !== undefined) continue;
      this.startTimes(lock, member);
      this.notifications.push({ what: 'begins', of: member.number });
    }
    this.drop(stub);
    return say(200);
  }
}

function stubKey(op: OpWords, of: 'session' | 'batch'): string | undefined {
  if (op[of] === undefined) return undefined;
  const { name } = op;
  const words = { kind: 'stubEnd' as const, name, [of]: op[of] };
  return Buffer.from(keyOf(words)).toString('latin1');
}

/**
 * Exclusive and shared claims can queue for the same lock. Claims of a semaphore can
 * queue only if they have the same limit.
 */
function goTogether(a: OpWords, b: OpWords): boolean {
  const isSemaphore = [a, b].map((op) => modeOf(op) === 'semaphore');
  if (!isSemaphore[0] || !isSemaphore[1]) return isSemaphore[0] === isSemaphore[1];
  return limitOf(a) === limitOf(b);
}

function wantsEvents(op: OpWords): boolean {
  return op.flags?.includes('events') ?? false;
}

function tell(member: Member): { fencingToken: number; ttlMs: number } {
  return { fencingToken: member.number, ttlMs: member.session?.ttlMs ?? member.ttlMs };
}

function say(status: number, code = ''): OpResponse {
  return { status, code, fencingToken: 0, ttlMs: 0, armable: false, current: false };
}
