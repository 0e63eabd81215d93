/** COPY … FROM STDIN with `pg`, which has the messages for it but no query that uses them. */
import type { Buffer } from 'node:buffer';
import type { ClientBase, Connection, Submittable } from 'pg';

/** What the types of `pg` leave out. */
interface CopyConnection extends Connection {
  sendCopyFromChunk(chunk: Buffer): void;
  endCopyFrom(): void;
}

/** The client calls these methods when the answers of PostgreSQL arrive. */
class CopyIn implements Submittable {
  readonly ended: Promise<void>;
  handleReadyForQuery!: () => void;
  handleError!: (error: Error) => void;
  private readonly command: string;
  private readonly data: Buffer;

  constructor(command: string, data: Buffer) {
    this.command = command;
    this.data = data;
    this.ended = new Promise((resolve, reject) => {
      this.handleReadyForQuery = resolve;
      this.handleError = reject;
    });
  }

  submit(connection: Connection): void {
    connection.query(this.command);
  }

  handleCopyInResponse(connection: CopyConnection): void {
    connection.sendCopyFromChunk(this.data);
    connection.endCopyFrom();
  }

  handleCommandComplete(): void {}
}

/** Resolves when PostgreSQL has all rows. @throws DatabaseError: there are none of them */
export function copyIn(client: ClientBase, command: string, data: Buffer): Promise<void> {
  return client.query(new CopyIn(command, data)).ended;
}
