#!/bin/bash
# db-extract and warehouse-load pass the conformance checks for scheduled runs and for plan/apply, against a real
# PostgreSQL.
# Weight: 1
# Needs: need_postgres
. "$(dirname "$0")/../lib.sh"
uses oracles databases
need_postgres || skip "PostgreSQL is missing"
trap 'status=$?; postgres_down "$WORK/pg"; end_test $status' EXIT
postgres_up "$WORK/pg"
POSTGRES_PORT=$(cat "$WORK/pg/port")
export POSTGRES_PORT
# Use the psql binary directly. Debian's psql is a Perl wrapper around it.
PATH=$(postgres_bin):$PATH

conformance db-extract warehouse-load
