# shellcheck shell=bash
# Real dbt with its adapter for PostgreSQL. need_dbt sets DBT to the directory of its command.

need_dbt() {
  local venv=$ORACLES_CACHE/dbt-core==1.12.8
  DBT=$venv/commands
  [ ! -e "$DBT/dbt" ] || return 0
  # Its optional parser would download a program from outside PyPI.
  install_wheels "$venv" "${venv##*/}" dbt-postgres==1.11.0 --excludes <(echo dbt-core-experimental-parser) >&2 || return 1
  # Its own directory also has a Python, which must not come before that of the tests.
  mkdir "$DBT" && ln -s ../bin/dbt "$DBT"
}
