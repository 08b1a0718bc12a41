#!/bin/bash
# The gates do not pass on their good reports while a folder that may have others cannot be listed.
# Weight: 0.25
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
mkdir -p reports/locked
echo '<testsuite><testcase name="works"/></testsuite>' >reports/tests.xml
echo '<checkstyle version="10.0"/>' >reports/style.xml
for gate in junit-gate lint-gate; do
  for reports in reports 'reports/**/*.xml'; do
    chmod 755 reports/locked
    expect 0 $gate "$reports"
    chmod 0 reports/locked
    # In a new user namespace, root has no privileges.
    expect 2 unshare --user $gate "$reports"
    assert_stderr 'listing reports/locked: permission denied'
  done
done
chmod 755 reports/locked
proved "a folder that cannot be listed is a report that could not be read"
