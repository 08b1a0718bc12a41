#!/bin/bash
# In a pipeline of --into, dedupe finds the duplicates of earlier batches, and loses no row of a batch that is repeated or
# of a table that is read again. SQLite computes the expected rows. Commands: db-extract, record-clean.
# Weight: 0.5
# Needs: need sqlite3=sqlite3
. "$(dirname "$0")/../lib.sh"
need sqlite3=sqlite3 || skip "sqlite3 is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

sqlite3 visits.db 'CREATE TABLE visits (id INTEGER PRIMARY KEY, guest TEXT)'
visit() { printf "INSERT INTO visits (guest) VALUES ('%s');" "$@" | sqlite3 visits.db; }
# extract SINK [OPTION…]
extract() {
  db-extract --url sqlite:visits.db --table visits --mode incremental --cursor id --state state "${@:2}" \
    --into "record-clean --rule 'dedupe: {key: [guest], last: 100}' | $1"
}
assert_first_visits() {
  diff <(jq .id "$1") <(sqlite3 visits.db 'SELECT min(id) FROM visits GROUP BY guest ORDER BY 1') || fail "$1 has other rows"
}

visit guest-a guest-b guest-a
expect 0 extract 'cat >>copy'
visit guest-b guest-c
expect 3 extract '(cat >/dev/null; false)'
visit guest-c guest-a guest-d
expect 0 extract 'cat >>copy'
assert_first_visits copy
expect 1 grep -r guest- state.memory
proved "the duplicates of earlier batches are filtered, and a repeated batch keeps its new rows"

expect 0 extract 'cat >>new-copy' --resnapshot
visit guest-d guest-e
expect 0 extract 'cat >>new-copy'
assert_first_visits new-copy
proved "a table that is read again has no duplicates of its earlier rows"
