#!/bin/bash
# vulndb-build on a directory with the layout of GitHub's advisory database: the output does not depend on file order, a
# zip gives the same entries, and a broken feed or a full disk keeps the previous database.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"
requires python3
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

# Two trees of the same 2000 entries, written in opposite order, and a zip.
python3 - <<'PY'
import json, os, zipfile

def entry(n):
    package = {"ecosystem": ["npm", "Maven", "Debian:12"][n % 3], "name": f"p{n % 200}"}
    events = [{"introduced": "0"}, {"fixed": f"1.{n}"}]
    return json.dumps({
        "id": f"GHSA-{n:04}-aaaa-bbbb", "modified": "2026-05-01T00:00:00Z", "aliases": [f"CVE-2026-{n:04}"],
        "summary": f"Entry {n}", "affected": [{"package": package, "ranges": [{"type": "ECOSYSTEM", "events": events}]}]})

def path(n):
    return f"advisories/github-reviewed/2026/{n % 12 + 1:02}/GHSA-{n:04}-aaaa-bbbb/GHSA-{n:04}-aaaa-bbbb.json"

with zipfile.ZipFile("all.zip", "w", zipfile.ZIP_DEFLATED) as archive:
    for tree, numbers in ("one", range(2000)), ("two", reversed(range(2000))):
        for n in numbers:
            place = os.path.join(tree, path(n))
            os.makedirs(os.path.dirname(place), exist_ok=True)
            with open(place, "w") as file:
                file.write(entry(n))
            if tree == "one":
                archive.writestr(path(n), entry(n))
PY
vulndb-build -o one.db --ghsa ghsa=one >one.json 2>"$ERR"
grep -q '2000 entries = 2000 in the database + 0 left out + 0 rejected' "$ERR" || fail "counts: $(cat "$ERR")"
vulndb-build -o two.db --ghsa ghsa=two >/dev/null 2>&1
cmp one.db two.db || fail "the output depends on file order"
proved "the same entries make the same file, whatever order the disk has them in"

vulndb-build -o zip.db --osv ghsa=all.zip >zip.json 2>/dev/null
[ "$(grep -o '"by_ecosystem":{[^}]*}' one.json)" = "$(grep -o '"by_ecosystem":{[^}]*}' zip.json)" ] || fail "the zip holds something else"
proved "a zip of the entries gives the same counts"

python3 - <<'PY'
import json, zipfile

affected = [{"package": {"ecosystem": "npm", "name": "large"}, "versions": ["1.0.0"]}]
entry = json.dumps({"id": "CVE-2026-9999", "details": "x" * (20 << 20), "affected": affected})
with open("large.json", "w") as file:
    file.write(entry)
with zipfile.ZipFile("all.zip", "a", zipfile.ZIP_DEFLATED) as archive:
    archive.write("large.json")
PY
expect 0 vulndb-build -o large.db --osv zipped=all.zip --osv single=large.json
assert_stderr '2002 entries = 2002 in the database'
proved "an entry of 20 MiB is in the database, from a zip and from a file"

cp one.db kept.db
echo '{"id":' >two/advisories/broken.json
status=0
vulndb-build -o one.db --ghsa ghsa=two >"$OUT" 2>"$ERR" || status=$?
[ "$status" = 2 ] || fail "a broken entry gives status $status"
cmp one.db kept.db || fail "a broken entry touched the database"
proved "a broken entry ends the run before anything is written"

rm -r two/advisories/broken.json two/advisories/github-reviewed/2026/0[1-3]
expect 1 vulndb-build -o one.db --ghsa ghsa=two
assert_stderr "the feed ghsa has shrunk from 2000 to 1499 entries"
cmp one.db kept.db || fail "an incomplete feed replaced the database"
expect 0 vulndb-build -o one.db --ghsa ghsa=two --allow-shrink
find two -name '*.json' -exec sed -i '/"Maven"/s/"modified"/"withdrawn"/' {} +
expect 0 vulndb-build -o one.db --ghsa ghsa=two
proved "an incomplete feed needs --allow-shrink; withdrawn entries do not"

mkdir small
mount -t tmpfs -o size=64k none small 2>/dev/null || skip "no small disk can be mounted"
trap 'status=$?; umount "$WORK/small"; end_test $status' EXIT
echo old >small/v.db
status=0
vulndb-build -o small/v.db --ghsa ghsa=one >"$OUT" 2>"$ERR" || status=$?
[ "$status" = 3 ] || fail "a full disk gives status $status"
[ "$(cat small/*)" = old ] || fail "a full disk left something behind: $(ls -la small)"
proved "a full disk keeps the previous database and leaves no temporary file"
