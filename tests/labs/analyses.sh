# shellcheck shell=bash
# The servers and the tables of docs/nifi.md, and the comparison of its stores with SQL on those tables.
#
#   analyses_up [ADDRESS]   starts the databases and NiFi, and writes the guide's document; ADDRESS is that of PostgreSQL
#   change_rows             inserts, edits and deletes rows, drawn from RANDOM
#   stores_equal_sql QUERY… whether the lake and the warehouse have the results of these queries

uses oracles kafka databases nifi spark iceberg guide-steps

need_analyses() { need_python && need_kafka && need_databases && need_nifi && need_spark && need_pyiceberg; }
in_postgres() { postgres_do "$WORK/pg" -At -d "$1" -c 'set role app' -c "$2"; }
in_billing() { mariadb_do "$WORK/maria" -BN shop -e "$1"; }

analyses_up() {
  local name
  [ -e pg/port ] || postgres_up "$WORK/pg"
  mariadb_up "$WORK/maria" && nifi_up "$WORK/nifi"
  for name in shop web depot warehouse; do
    postgres_do pg -c "create database $name owner app"
    export "${name^^}=postgres://app@${1:-127.0.0.1:$(cat pg/port)}/$name${1:+?sslmode=disable}"
  done
  BILLING=mysql://app@127.0.0.1:$(cat maria/port)/shop
  export BILLING SHOP_PASSWORD=app-secret
  in_postgres shop 'create table orders (id serial primary key, day date, country text, amount numeric, email text)'
  in_postgres web 'create table views (id serial primary key, page text)'
  in_postgres depot 'create table stock (item text primary key, units int)'
  in_billing 'create table payments (id int auto_increment primary key, method varchar(9), amount decimal(24,4), cancelled int, updated_at datetime)'
  CHANGE_COUNT=0 && change_rows
}

# The lab's NiFi has no login. Its tables have rows that the rules reject on purpose, so those only warn.
write_guide_document() {
  eval "$(guide_step nifi 1)"
  [ "$(wc -l <pipeline.yaml)" -le 50 ] || fail "the document has more than 50 lines"
  sed -i "s|^\(nifi: .*\), user: .*|\1, drivers: $NIFI_DRIVERS}|" pipeline.yaml
  eval "$PLAIN_BROKERS"
  echo 'watch: {lost_max: 5000}' >>pipeline.yaml
}

analyses_down() { nifi_down "$WORK/nifi"; mariadb_down "$WORK/maria"; postgres_down "$WORK/pg"; }

change_rows() {
  local seed="select setseed(0.$RANDOM)" at=$((++CHANGE_COUNT))
  in_postgres shop "$seed; insert into orders (day, country, amount, email) select date '2026-01-01' + (random() * 3)::int, 'C' || (random() * 3)::int,
      case when n % 9 > 0 then round((random() * 99)::numeric, 3) end, 'a@example.org' from generate_series(1, 20) n;
    update orders set amount = amount + 1, country = 'C$((RANDOM % 5))' where random() < 0.2;
    delete from orders where random() < 0.1 or country = 'C$((RANDOM % 5))' and day = '2026-01-0$((RANDOM % 4 + 1))'" >/dev/null
  in_postgres web "$seed; insert into views (page) select nullif('/p' || (random() * 6)::int, '/p0') from generate_series(1, 30)" >/dev/null
  in_postgres depot "$seed; delete from stock where random() < 0.2; insert into stock select 'item \"' || n, nullif((random() * 20)::int, 1)
    from generate_series(1, 12) n where random() < 0.7 or n = 1 on conflict (item) do update set units = excluded.units" >/dev/null
  [ -e maria/pid ] || return 0
  in_billing "set @at = timestamp '2026-01-01 00:00:00' + interval $at minute;
    update payments set amount = amount * 2, cancelled = rand($RANDOM) < 0.3, updated_at = @at where rand($RANDOM) < 0.3;
    insert into payments select null, nullif(concat('m', seq % 4), 'm0'), 1234567890123456 + rand($RANDOM), 0, @at from seq_1_to_9"
}

# source_rows QUERY: runs a query of the document on its table, cleaned as the guide's rules say.
source_rows() {
  local sql table
  read -r table sql < <(python3 -c 'import sys, yaml
query = next(query for query in yaml.safe_load(open("pipeline.yaml"))["queries"] if query["to"] == sys.argv[1])
print(*query["from"], query["sql"])' "$1")
  case $table in
    orders) in_postgres shop "with orders as (select * from orders where amount is not null) $sql" ;;
    views) in_postgres web "with views as (select * from views where page is not null) $sql" ;;
    stock) in_postgres depot "with stock as (select item, coalesce(units, 0) units from stock) $sql" ;;
    payments) in_billing "with payments as (select coalesce(method, 'unknown') method, amount, cancelled from shop.payments) $sql" | tr '\t' '|' ;;
  esac
}

# The warehouse keeps a column that is gone, with nulls. Numbers lose their zeros at the end.
normalized_rows() { sed -E 's/\|+/|/g; s/^\||\|$//g; s/(\.[0-9]*[1-9])0+\b/\1/g; s/\.0+\b//g' | sort; }
lake_rows() {
  "$PYICEBERG" -B -c 'import decimal, sys
sys.path.insert(0, sys.argv[1])
from iceberg_tables import load
rows = load(sys.argv[2]).scan().to_arrow()
# A table keeps a column that the query no longer has, without values.
for row in rows.drop_columns([name for name in rows.column_names if rows[name].null_count == len(rows)]).to_pylist():
    print(*(f"{value:f}" if isinstance(value, decimal.Decimal) else value for value in row.values()), sep="|")' "$ROOT/tests/oracles" "${LAKE#file:}/$1"
}

stores_equal_sql() {
  local name
  for name; do
    source_rows "$name" | normalized_rows >expected.rows && [ -s expected.rows ] &&
      in_postgres warehouse "table $name" | normalized_rows | diff expected.rows - && lake_rows "$name" | normalized_rows | diff expected.rows - || return 1
  done
}
