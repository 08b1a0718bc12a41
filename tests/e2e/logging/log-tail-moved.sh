#!/bin/bash
# While log-tail is not running, the real logrotate, the schemes of Logback and Log4j, and a move to another disk
# leave each line delivered once. What may be lost is reported.
# Weight: 0.25
# Needs: need logrotate=logrotate xz=xz-utils bzip2=bzip2 lz4=lz4 zstd=zstd
. "$(dirname "$0")/../lib.sh"
need logrotate=logrotate xz=xz-utils bzip2=bzip2 lz4=lz4 zstd=zstd || skip "logrotate or a compressor is missing"
requires python3 gzip jq
PATH=$BAREPLANE_BIN:$PATH

# begin PATTERN: starts a case in a new directory, with a first run.
begin() {
  cd "$(mktemp -d "$WORK/case.XXXX")" && mkdir logs
  pattern=$1 written=0
  write && run 0
}
write() { seq -f 'order %g was paid, and its parcel is on the way' $((written + 1)) $((written += 3)) >>logs/app.log; }
run() { expect "$1" log-tail --state state --until end "${@:2}" "$pattern" && cat "$OUT" >>printed; }
assert_each_once() {
  [ "$(awk '/^order/ {print $2}' printed | xargs)" = "$(seq $written | xargs)" ] || fail "$1 with $pattern: $(awk '/^order/ {print $2}' printed | xargs)"
  [ "$(log-parse printed | jq -r ._id | sort -u | wc -l)" = $written ] || fail "$1 with $pattern: an ID is repeated"
}
# check NAME COMMAND…: rotates with the command once between two runs, then twice.
check() {
  for pattern in logs/app.log 'logs/*.log' 'logs/**/*'; do
    begin "$pattern"
    write && "${@:2}" && write && run 0
    write && "${@:2}" && write && "${@:2}" && write && run 0 && run 0
    assert_each_once "$1"
  done
}

with_logrotate() {
  printf '%s {\n rotate 9\n%s\n}\n' "$PWD/logs/app.log" "$(printf ' %s\n' "$@")" >rotate.conf
  logrotate --force --state rotate.state rotate.conf
}
for options in create copytruncate 'start 0' 'compress,delaycompress' 'extension .log,compress' 'addextension .old' \
  'olddir archive,createolddir,compress' 'olddir ../old,createolddir' 'olddir archive,createolddir,copytruncate' renamecopy \
  'compress,compresscmd xz,compressext .xz' 'compress,compresscmd bzip2,compressext .bz2' \
  'compress,compresscmd zstd,compressext .zst' 'compress,compresscmd lz4,compressoptions -c,compressext .lz4'; do
  IFS=, read -ra directives <<<"$options"
  check "logrotate with $options" with_logrotate "${directives[@]}"
done
proved "logrotate's names, directories and compressors"

# to_name FORMAT [COMMAND…]: moves the log to a name with a rising number, and runs the command on it.
to_name() {
  local path
  # shellcheck disable=SC2059 # the format is the argument
  printf -v path "logs/$1" $((written + 10))
  mkdir -p "${path%/*}" && mv logs/app.log "$path"
  [ $# = 1 ] || "${@:2}" "$path"
}
zip_file() { python3 -m zipfile -c "$1.zip" "$1" && rm "$1"; }
check "Logback by time and size" to_name app.2026-01-31.%d.log zip_file
check "Log4j by index" to_name app-%d.log
check "Log4j by index, compressed" to_name app-%d.log gzip
check "Log4j in a directory for each month" to_name 20%d-01/app-01-31.log gzip
proved "the schemes of Logback and Log4j"

begin logs/app.log
cp -a logs moved && mv logs old && mv moved logs && write && run 0
assert_stderr 'continuing where that one ended'
mv logs disk && ln -s disk logs && write && run 0
mv disk other && rm logs && ln -s other logs && write && run 0
assert_each_once "another disk"
begin logs/app.log
write && cp logs/app.log logs/app.copy1 && with_logrotate compress && write && run 0
cat logs/app.log >>logs/app.copy1 && run 0
assert_each_once "a copy beside the rotated file"
proved "a log that moves to another disk continues"

begin logs/app.log
for _ in 1 2 3; do
  : >logs/app.log && write && run 0
  assert_stderr 'was truncated'
done
assert_each_once "rewritten"
nightly() { printf '{"level":"info","service":"billing-export","msg":"the run has finished","night":%s}\n' "$1" >logs/app.log && run 0; }
nightly 1 && nightly 2 && nightly 3
[ "$(log-parse printed | jq -r 'select(.app.night)._id' | sort -u | wc -l)" = 3 ] || fail "lines that differ at their end share an ID"
proved "a file that is rewritten gets new IDs"

begin logs/app.log
mkdir -p far/away && write && mv logs/app.log far/away/app.log.1 && write && cp state before
run 1
assert_stderr 'may be lost'
run 0
cp before state && expect 0 log-tail --state state --until end --rotated-dir ../far/away logs/app.log
[ "$(grep -c ^order "$OUT")" = 6 ] || fail "--rotated-dir: $(cat "$OUT")"
echo secret >logs/audit.log
expect 0 log-tail --until end --exclude 'audit.*' 'logs/*.log'
! grep -q secret "$OUT" || fail "an excluded log is read"
proved "a file that is found nowhere is reported once; --rotated-dir finds it, and --exclude leaves one out"
