#!/bin/bash
# junit-gate and lint-gate read the reports of a real Maven build with failing, flaky and skipped tests and with
# Checkstyle and SpotBugs findings. junitparser and sarif-tools check the counts and the reports that they write.
# Weight: 1.5
# Needs: need_wheel JUNITPARSER junitparser==5.0.3 junitparser, need_wheel RUFF ruff==0.17.9 ruff, need_wheel SARIF sarif-tools==4.0.0 sarif, need_maven
. "$(dirname "$0")/../lib.sh"
uses oracles maven
PATH=$BAREPLANE_BIN:$PATH
need_maven || skip "Maven is missing"
need_wheel JUNITPARSER junitparser==5.0.3 junitparser || skip "junitparser is missing"
need_wheel RUFF ruff==0.17.9 ruff || skip "Ruff is missing"
need_wheel SARIF sarif-tools==4.0.0 sarif || skip "sarif-tools is missing"
cd "$WORK"

java_app "$WORK/app" && cd app && touch build-started
maven . verify >../maven.log 2>&1 || fail "Maven does not build: $(tail ../maven.log)"
expect 1 junit-gate --newer-than build-started --junit ../gate.xml target/surefire-reports
assert_records '.[-1] | .tests == 5 and .passed == 3 and .failed == 1 and .skipped == 1 and .flaky == 1 and .unread == []'
assert_records '[.[] | select(.outcome) | .name] == ["neverWorks", "worksAtTheSecondTry"]'
grep neverWorks "$OUT" >known
expect 0 junit-gate --baseline known target/surefire-reports
expect 1 junit-gate --baseline known --flaky fail target/surefire-reports
touch later
expect 1 junit-gate --baseline known --newer-than later target/surefire-reports
proved "failed, flaky and skipped tests are distinguished; failures in the baseline pass, and outdated reports fail"

# junitparser_counts FILE…: prints each file's numbers of tests, failures, errors and skipped tests.
junitparser_counts() {
  "$JUNITPARSER" - "$@" <<'END'
import sys
from junitparser import Error, Failure, JUnitXml, Skipped, TestCase
for file in sys.argv[1:]:
    cases = [{type(result) for result in TestCase.fromelem(case).result} for case in JUnitXml.fromfile(file)._elem.iter("testcase")]
    print(file, len(cases), *(sum(kind in case for case in cases) for kind in [Failure, Error, Skipped]))
END
}
[ "$(junitparser_counts ../gate.xml)" = "../gate.xml 3 2 0 0" ] || fail "junitparser reads other counts from junit-gate's report: $(junitparser_counts ../gate.xml)"
reports=(target/surefire-reports/*.xml)
for file in "${BAREPLANE_CORPUS:-/nowhere}"/junit/*.xml; do [[ ! -e $file || $file == *Xxe* ]] || reports+=("$file"); done
for file in "${reports[@]}"; do
  junit-gate "$file" 2>"$ERR" | jq -r --arg file "$file" 'select(.record == "tests") | "\($file) \(.tests) \(.failed) \(.errors) \(.skipped)"' || true
done >actual
junitparser_counts "${reports[@]}" | diff actual - || fail "junitparser has other counts"
proved "junitparser agrees on the counts of ${#reports[@]} reports, and reads junit-gate's report"

expect 1 lint-gate target
assert_records '[.[] | select(.record == "finding") | .check] | contains(["UnusedImports"]) and contains(["NeedBraces"]) and contains(["ES_COMPARING"])'
assert_records '[.[] | select(.record == "finding") | .file] | unique == ["src/main/java/shop/Basket.java"]'
cp "$OUT" ../known.ndjson
expect 0 lint-gate --new-only ../known.ndjson target
proved "Checkstyle and SpotBugs findings have the same format, with paths relative to the checkout"

# Shift the existing findings down by three lines, and add one more finding of an existing kind.
sed -i '1i // moved\n// moved\n// moved' src/main/java/shop/Basket.java
sed -i 's|^import java.util.Map;|&\nimport java.util.Set;|' src/main/java/shop/Basket.java
maven . checkstyle:check >../maven.log 2>&1 || fail "Checkstyle fails: $(tail ../maven.log)"
expect 1 lint-gate --new-only ../known.ndjson target/checkstyle-result.xml
assert_records '[.[] | select(.status == "fail") | .current] == ["import java.util.Set;"]'
proved "findings on moved lines are not new, but an added finding is"

printf 'import os\nx = 1\nimport sys\n' >odd.py
"${RUFF%/python}/ruff" check --isolated --no-cache --select F401 --output-format sarif odd.py >ruff.sarif || true
expect 1 lint-gate --to sarif ruff.sarif target/checkstyle-result.xml
cp "$OUT" ours.sarif
"$SARIF" -m sarif csv ours.sarif -o ours.csv >"$OUT" 2>&1 || fail "sarif-tools does not read lint-gate's output"
[ "$(grep -c 'odd.py' ours.csv) $(grep -c 'src/main/java/shop/Basket.java' ours.csv)" = "2 3" ] || fail "sarif-tools reads something else: $(cat ours.csv)"
expect 0 lint-gate --new-only ours.sarif ruff.sarif
proved "lint-gate reads Ruff's SARIF, and sarif-tools reads lint-gate's"
