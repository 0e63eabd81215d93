#!/bin/bash
# The entry point of PostgreSQL's stand-in image: creates the user and the database, and runs the command.
set -eu
export PGDATA=/var/lib/postgresql/data
PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
if [ $UID = 0 ]; then
  install -d -o postgres -m 700 $PGDATA /run/postgresql
  exec setpriv --reuid postgres --regid postgres --init-groups bash "$0" "$@"
fi
if [ ! -e $PGDATA/PG_VERSION ]; then
  initdb --encoding UTF8 --auth-host scram-sha-256 --username "$POSTGRES_USER" --pwfile <(echo "$POSTGRES_PASSWORD")
  postgres --single postgres <<< "CREATE DATABASE $POSTGRES_DB"
fi
exec "$@"
