#!/bin/bash
# db-extract and warehouse-load keep the laws of scheduled and changing commands, with a real PostgreSQL.
# Weight: 1
# Needs: need_postgres
. "$(dirname "$0")/../lib.sh"
uses oracles databases
need_postgres || skip "PostgreSQL is missing"
trap 'status=$?; postgres_down "$WORK/pg"; end_test $status' EXIT
postgres_up "$WORK/pg"
POSTGRES_PORT=$(cat "$WORK/pg/port")
export POSTGRES_PORT
# Debian's psql is a Perl script that starts this one.
PATH=$(postgres_bin):$PATH

conformance db-extract warehouse-load
