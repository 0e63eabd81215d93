/** Checks the sink's database from its catalog, in a read-only transaction. */
import { begin, Database } from '../../audit/archive/postgres/database.ts';
import { SCHEMA } from '../../audit/archive/postgres/schema.ts';
import { Check, type Finding } from '../../platform/finding.ts';
import { LIMITS } from '../../platform/limits.ts';

const UNREACHABLE = 'start PostgreSQL, or correct the address, database, login and sslmode in its URL';

const FACTS = `
  SELECT current_setting('server_version') AS version, current_setting('server_encoding') AS encoding,
    pg_is_in_recovery() AS "isStandby", quote_ident(current_user) AS role,
    quote_ident(current_database()) AS database,
    has_database_privilege(current_database(), 'CREATE') AS "mayCreateSchema",
    (SELECT has_schema_privilege(oid, 'CREATE') AND has_schema_privilege(oid, 'USAGE')
      FROM pg_namespace WHERE nspname = '${SCHEMA}') AS "mayUseSchema",
    (SELECT min(relname::text) FROM pg_class WHERE relnamespace = to_regnamespace('${SCHEMA}')
      AND relkind IN ('r', 'p') AND NOT pg_has_role(relowner, 'USAGE')) AS "foreignTable"`;

interface Facts {
  readonly version: string;
  readonly encoding: string;
  readonly isStandby: boolean;
  readonly role: string;
  readonly database: string;
  readonly mayCreateSchema: boolean;
  /** Null if the schema does not exist. */
  readonly mayUseSchema: boolean | null;
  /** A table in the schema that belongs to another role. */
  readonly foreignTable: string | null;
}

export function checkPostgres(url: string): Promise<Finding[]> {
  const subject = new URL(url).host;
  const reachable = new Check('postgres.reachable', subject);
  return reachable.run(UNREACHABLE, async () => {
    const database = new Database(url);
    const client = await database.borrow();
    try {
      await client.query(begin('READ ONLY', LIMITS.adminCallMs));
      const [facts] = (await client.query<Facts>(FACTS)).rows;
      await client.query('ROLLBACK');
      return [
        reachable.ok(`PostgreSQL ${facts.version}`),
        checkDatabase(new Check('postgres.database', subject), facts),
        checkPermissions(new Check('postgres.permissions', subject), facts),
      ];
    } finally {
      client.release();
      await database.close();
    }
  });
}

function checkDatabase(check: Check, { encoding, isStandby }: Facts): Finding {
  if (isStandby) return check.fail('the server is a read-only standby', 'name the primary in --postgres');
  if (encoding === 'UTF8') return check.ok('writable, in UTF8');
  return check.fail(
    `the encoding is ${encoding}, which can't store every lock name`,
    "use a database in UTF8: CREATE DATABASE audit ENCODING 'UTF8' TEMPLATE template0",
  );
}

function checkPermissions(check: Check, facts: Facts): Finding {
  const { role, database, mayCreateSchema, mayUseSchema, foreignTable } = facts;
  if (mayUseSchema === null && !mayCreateSchema)
    return check.fail(
      `${role} may not create the schema ${SCHEMA}`,
      `GRANT CREATE ON DATABASE ${database} TO ${role}`,
    );
  if (mayUseSchema === false)
    return check.fail(
      `${role} may not create tables in ${SCHEMA}`,
      `ALTER SCHEMA ${SCHEMA} OWNER TO ${role}`,
    );
  if (foreignTable !== null) {
    const fix = `connect as its owner, or make ${role} the owner of all tables in ${SCHEMA}`;
    return check.fail(`the table ${foreignTable} belongs to another role`, fix);
  }
  return check.ok(`${role} may create and change the tables in ${SCHEMA}`);
}
