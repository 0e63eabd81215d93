/** Finds the owners of the sessions in a listing or report. Only a session's home has its owner; its locks are in other slots. */
import type { Clock } from '../../../platform/clock.ts';
import { CODES, codeOfWire, type ErrorCode } from '../../../platform/errors.ts';
import { Kind, Op, SESSION_KEY } from '../../../platform/op.ts';
import type { ListedSession } from '../../../protocol/binary/page.ts';
import { OpResponse, readResponse } from '../../../protocol/binary/response.ts';
import type { Identified } from '../../../protocol/binary/waits.ts';
import { decodeText } from '../../../protocol/field-checks.ts';
import type { Coordinator } from '../coordination.ts';

/** Reads that one listing has open at once. */
const OPEN_READS_MAX = 128;

export interface ListedHolder {
  readonly fencingToken: number;
  readonly owner: string;
  readonly session: ListedSession | undefined;
}

const response = new OpResponse();

export class SessionOwners {
  private readonly sessions: Coordinator;
  private readonly namespace: Uint8Array;
  private readonly receivedAt: number;
  /** By `keyOf`. A session that has ended has the owner ''. */
  private readonly owners = new Map<string, string>();
  private failure: ErrorCode | undefined;

  /** @param namespace the prefix of the caller's keys */
  constructor(sessions: Coordinator, namespace: Uint8Array, receivedAt: number) {
    this.sessions = sessions;
    this.namespace = namespace;
    this.receivedAt = receivedAt;
  }

  /** Reads each session of these holders once. Returns the code of the first failure, if any. */
  async load(holders: readonly Pick<ListedHolder, 'session'>[]): Promise<ErrorCode | undefined> {
    await this.readWhile(
      holders.map(({ session }) => session),
      () => this.failure === undefined,
    );
    return this.failure;
  }

  /** Reads as many of these sessions as it can within `timeMs`. */
  async loadFor(
    sessions: readonly (ListedSession | undefined)[],
    clock: Clock,
    timeMs: number,
  ): Promise<void> {
    const until = clock.now() + timeMs;
    await new Promise<void>((resolve, reject) => {
      const timer = clock.after(timeMs, resolve);
      this.readWhile(sessions, () => clock.now() < until)
        .finally(() => timer.cancel())
        .then(resolve, reject);
    });
  }

  /** '' if there is no session, or it has no owner. Undefined if it has not been read. */
  find(session: ListedSession | undefined): string | undefined {
    return session === undefined ? '' : this.owners.get(keyOf(session));
  }

  /** '' if the holder has no session, or the session no owner. */
  ownerOf({ session }: ListedHolder): string {
    return this.find(session) ?? '';
  }

  /** Returns the member `sessionOwners` of a lock, after a comma, or '' if it would be empty. */
  render(holders: readonly ListedHolder[]): string {
    const differing = holders.filter((holder) => !['', holder.owner].includes(this.ownerOf(holder)));
    if (differing.length === 0) return '';
    const byToken = Object.fromEntries(
      differing.map((holder) => [holder.fencingToken, this.ownerOf(holder)]),
    );
    return `,"sessionOwners":${JSON.stringify(byToken)}`;
  }

  private async readWhile(
    sessions: readonly (ListedSession | undefined)[],
    goesOn: () => boolean,
  ): Promise<void> {
    const distinct = new Map(sessions.flatMap((session) => (session ? [[keyOf(session), session]] : [])));
    const unread = distinct.values();
    const loops = Array.from({ length: Math.min(distinct.size, OPEN_READS_MAX) }, async () => {
      for (const session of unread) if (goesOn()) await this.read(session);
    });
    await Promise.all(loops);
  }

  private read(session: ListedSession): Promise<void> {
    return new Promise((resolve) => {
      const rejected = (code: ErrorCode): void => {
        this.failure ??= code;
        resolve();
      };
      const request = this.sessions.submit(this.opFor(session), {
        interim() {},
        final: (source, at) => {
          readResponse(source, at, response);
          const { code, ownerBytes, ownerAt, ownerLength } = response;
          if (code !== 0 && code !== CODES.session_ended.wire)
            return rejected(codeOfWire(code) ?? 'internal');
          this.owners.set(keyOf(session), code === 0 ? decodeText(ownerBytes, ownerAt, ownerLength) : '');
          resolve();
        },
        rejected,
      });
      if (request === undefined) rejected('overloaded');
    });
  }

  private opFor({ id, principal }: ListedSession): Op {
    const op = new Op();
    op.kind = Kind.sessionGet;
    op.receivedAt = this.receivedAt;
    op.setBytes(
      Buffer.concat([this.namespace, Uint8Array.of(SESSION_KEY), Buffer.from(id + principal, 'latin1')]),
    );
    op.namespaceLength = this.namespace.length;
    op.keyLength = op.principalAt = this.namespace.length + 1 + id.length;
    op.principalLength = principal.length;
    return op;
  }
}

export function sessionOf({ session, principal = '' }: Identified): ListedSession | undefined {
  return session === undefined ? undefined : { id: session, principal };
}

function keyOf({ id, principal }: ListedSession): string {
  return `${id.length} ${id}${principal}`;
}
