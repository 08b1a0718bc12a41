#!/bin/bash
# junit-gate and lint-gate on what Maven's own plugins write: a build with tests that fail, are flaky and are
# skipped, and with findings of Checkstyle and SpotBugs; other readers of these forms judge what is counted and written.
# Weight: 1.5
# Needs: need_wheel JUNITPARSER junitparser==5.0.3 junitparser, need_wheel RUFF ruff==0.17.8 ruff, need_wheel SARIF sarif-tools==3.0.5 sarif, need_maven
. "$(dirname "$0")/../lib.sh"
uses oracles maven
PATH=$BAREPLANE_BIN:$PATH
need_maven || skip "Maven is missing"
need_wheel JUNITPARSER junitparser==5.0.3 junitparser || skip "junitparser is missing"
need_wheel RUFF ruff==0.17.8 ruff || skip "Ruff is missing"
need_wheel SARIF sarif-tools==3.0.5 sarif || skip "sarif-tools is missing"
cd "$WORK"

java_app "$WORK/app" && cd app && touch begun
maven . verify >../maven.log 2>&1 || fail "Maven does not build: $(tail ../maven.log)"
expect 1 junit-gate --newer-than begun --junit ../gate.xml target/surefire-reports
assert_records '.[-1] | .tests == 5 and .passed == 3 and .failed == 1 and .skipped == 1 and .flaky == 1 and .unread == []'
assert_records '[.[] | select(.outcome) | .name] == ["neverWorks", "worksAtTheSecondTry"]'
grep neverWorks "$OUT" >known
expect 0 junit-gate --baseline known target/surefire-reports
expect 1 junit-gate --baseline known --flaky fail target/surefire-reports
touch later
expect 1 junit-gate --baseline known --newer-than later target/surefire-reports
proved "a failed, a flaky and a skipped test are told apart; what failed before may, what is old may not"

# counted FILE…: for each its tests, failures, errors and skipped, as junitparser finds them.
counted() {
  "$JUNITPARSER" - "$@" <<'END'
import sys
from junitparser import Error, Failure, JUnitXml, Skipped, TestCase
for file in sys.argv[1:]:
    cases = [{type(result) for result in TestCase.fromelem(case).result} for case in JUnitXml.fromfile(file)._elem.iter("testcase")]
    print(file, len(cases), *(sum(kind in case for case in cases) for kind in [Failure, Error, Skipped]))
END
}
[ "$(counted ../gate.xml)" = "../gate.xml 3 2 0 0" ] || fail "junitparser reads our report otherwise: $(counted ../gate.xml)"
reports=(target/surefire-reports/*.xml)
for file in "${BAREPLANE_CORPUS:-/nowhere}"/junit/*.xml; do [[ ! -e $file || $file == *Xxe* ]] || reports+=("$file"); done
for file in "${reports[@]}"; do
  junit-gate "$file" 2>"$ERR" | jq -r --arg file "$file" 'select(.record == "tests") | "\($file) \(.tests) \(.failed) \(.errors) \(.skipped)"' || true
done >ours
counted "${reports[@]}" | diff ours - || fail "junitparser counts otherwise"
proved "junitparser counts as we do in ${#reports[@]} reports, and reads ours"

expect 1 lint-gate target
assert_records '[.[] | select(.record == "finding") | .check] | contains(["UnusedImports"]) and contains(["NeedBraces"]) and contains(["ES_COMPARING"])'
assert_records '[.[] | select(.record == "finding") | .file] | unique == ["src/main/java/shop/Basket.java"]'
cp "$OUT" ../known.ndjson
expect 0 lint-gate --new-only ../known.ndjson target
proved "findings of Checkstyle and SpotBugs have one shape, and their file as the checkout knows it"

# Three lines more above, and one more of a kind that was there.
sed -i '1i // moved\n// moved\n// moved' src/main/java/shop/Basket.java
sed -i 's|^import java.util.Map;|&\nimport java.util.Set;|' src/main/java/shop/Basket.java
maven . checkstyle:check >../maven.log 2>&1 || fail "Checkstyle breaks off: $(tail ../maven.log)"
expect 1 lint-gate --new-only ../known.ndjson target/checkstyle-result.xml
assert_records '[.[] | select(.status == "fail") | .current] == ["import java.util.Set;"]'
proved "lines that moved are no new findings, a new one is"

printf 'import os\nx = 1\nimport sys\n' >odd.py
"${RUFF%/python}/ruff" check --isolated --no-cache --select F401 --output-format sarif odd.py >ruff.sarif || true
expect 1 lint-gate --to sarif ruff.sarif target/checkstyle-result.xml
cp "$OUT" ours.sarif
"$SARIF" -m sarif csv ours.sarif -o ours.csv >"$OUT" 2>&1 || fail "sarif-tools does not read what we write"
[ "$(grep -c 'odd.py' ours.csv) $(grep -c 'src/main/java/shop/Basket.java' ours.csv)" = "2 3" ] || fail "sarif-tools reads something else: $(cat ours.csv)"
expect 0 lint-gate --new-only ours.sarif ruff.sarif
proved "SARIF that Ruff writes is read, and what we write of it by sarif-tools"
