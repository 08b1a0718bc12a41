#!/bin/bash
# The streaming commands read CSV as spreadsheets save it, and Parquet and Avro as pyarrow and fastavro write them.
# Weight: 0.75
# Needs: need_pyarrow, need_fastavro, need_duckdb
. "$(dirname "$0")/../lib.sh"
uses oracles tabular
{ need_pyarrow && need_fastavro && need_duckdb; } || skip "pyarrow, fastavro or DuckDB is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

# Prints the rows of a file unchanged.
rows() { record-clean --rule 'discard: {/id: [-1]}' "$@"; }
assert_rows() { cmp -s "$OUT" "$1" || fail "$2 gives other rows: $(diff "$1" "$OUT" | head -4)"; }
sql() { "$DUCKDB" -c 'import duckdb, sys; print(*(" ".join(map(str, row)) for row in duckdb.sql(sys.argv[1]).fetchall()), sep=", ")' "$1"; }

cat >expected.ndjson <<'END'
{"id":1,"name":"Müller; \"Söhne\"\nGmbH","zip":"01067","amount":1234.50,"day":"2026-03-04","paid":true}
{"id":2,"name":null,"zip":"10115","amount":-0.07,"day":"2026-03-25","paid":false}
END
printf '%s\n' id,name,zip,amount,day,paid $'1,"Müller; ""Söhne""\nGmbH",01067,1234.50,2026-03-04,true' 2,,10115,-0.07,2026-03-25,false >plain.csv
printf '%s\r\n' 'Umsätze;;;;;;' ';;;;;;' 'id;name;zip;amount;day;paid;' $'1;"Müller; ""Söhne""\nGmbH";01067;1.234,50;04.03.2026;WAHR;' \
  ';;;;;;' '2;;10115;-0,07;25.03.2026;FALSCH;' 'Summe;;;1.234,43;;;' | iconv -f UTF-8 -t WINDOWS-1252 >german.csv
printf '%s\r\n' id,name,zip,amount,day,paid $'1,"Müller; ""Söhne""\nGmbH",01067,"1,234.50",3/4/2026,TRUE' '2,,10115,(0.07),3/25/2026,FALSE' >american.csv
tr , '\t' <plain.csv | iconv -f UTF-8 -t UTF-16 >unicode.txt
gzip <german.csv >german.gz
for file in plain.csv german.csv american.csv unicode.txt german.gz; do
  encoding=()
  [[ $file != german.* ]] || encoding=(--encoding windows-1252)
  expect 0 rows "${encoding[@]}" "$file"
  assert_rows expected.ndjson "$file"
  expect 0 rows "${encoding[@]}" < <(cat "$file")
  assert_rows expected.ndjson "$file from a pipe"
done
assert_stderr "the header is line 3"
assert_stderr "line 8 is left out: it has the totals"
proved "a table gives the same rows however it was saved"

printf 'id;amount;day\n1;1,234;03/04/2026\n' >ambiguous.csv
expect 2 rows ambiguous.csv
assert_stderr 'line 2: column amount: .1,234. is ambiguous'
assert_stderr --decimal-mark
expect 2 rows ambiguous.csv --decimal-mark comma
assert_stderr --date-order
expect 0 rows ambiguous.csv --decimal-mark comma --date-order dmy
assert_records '. == [{id: 1, amount: 1.234, day: "2026-04-03"}]'
python3 -m zipfile -c book.xlsx "$(mkdir xl && touch xl/workbook.xml && echo xl)"
expect 2 rows book.xlsx
assert_stderr 'Excel workbook (.xlsx)'
expect 2 rows <<<$'"id":1,"a":2}\n{"id":2,"a":3}'
assert_stderr 'line 1'
! grep -q CSV "$ERR" || fail "broken JSON is taken for CSV"
proved "what is ambiguous or unsupported is refused with its cause"

printf 'id,note\n1,"two\nlines"\n\n2,too,many\n3,fine\n' >ragged.csv
expect 2 rows ragged.csv
assert_stderr 'line 5: 3 fields, but the header has 2'
assert_records 'map(.id) == [1]'
expect 0 rows ragged.csv --reject bad.ndjson
assert_records 'map(.id) == [1, 3]'
jq_check '.line == 5 and (tostring | contains("2,too,many") and contains("3 fields"))' bad.ndjson >/dev/null || fail "other reject: $(cat bad.ndjson)"
proved "a bad row is reported with its line in the file"

mkfifo live
rows - <live >live.ndjson &
exec 3>live
printf 'id,name\n1,Ann\n' >&3
within 20 grep -q Ann live.ndjson
printf '2,Bo\n' >&3
within 20 grep -q Bo live.ndjson
exec 3>&-
wait_child 60 $!
proved "rows of a pipe that stays open are passed on"

"$PYARROW" "$ROOT/tests/oracles/tabular_files.py" parquet parquet
"$FASTAVRO" "$ROOT/tests/oracles/tabular_files.py" avro avro
for file in parquet/*.parquet avro/*.avro; do
  expect 0 rows "$file"
  assert_rows "${file%/*}/expected.ndjson" "$file"
done
for file in parquet/zstd.parquet avro/snappy.avro; do
  expect 0 rows < <(gzip <"$file")
  assert_rows "${file%/*}/expected.ndjson" "$file from a pipe"
  expect 2 rows < <(head -c -20 "$file")
  assert_stderr "damaged or incomplete"
done
jq -c '{id, at}' parquet/expected.ndjson >int96.ndjson
expect 0 rows <parquet/int96.pq
assert_rows int96.ndjson INT96
proved "Parquet and Avro files give the values that were written"

expect 0 lake-sink --lake file:sheet --topic t --in german.csv --encoding windows-1252
found=$(sql "select zip, amount, typeof(day), paid from 'sheet/**/*.parquet' order by id")
[ "$found" = "01067 1234.50 DATE True, 10115 -0.07 DATE False" ] || fail "the lake has $found"
expect 0 lake-sink --lake file:typed --topic t --in parquet/snappy.parquet
values="id, paid, zip, note, price, wide, ratio, day, epoch_us(\"at\"::timestamptz)"
found=$(sql "select count(*), any_value(typeof(price)), any_value(typeof(ratio)) from
  (select $values from 'typed/**/*.parquet' intersect all select $values from 'parquet/snappy.parquet')")
[ "$found" = "2500 DECIMAL(9,2) DOUBLE" ] || fail "the lake and the Parquet file share $found"
expect 0 stream-agg --time day --window tumbling:1000d --watermark 0s --agg total=sum:amount --encoding windows-1252 <german.csv
assert_records 'map(.total) == [1234.43]'
proved "lake-sink keeps the types of a file, and stream-agg sums its amounts"
