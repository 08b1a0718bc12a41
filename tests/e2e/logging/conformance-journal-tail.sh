#!/bin/bash
# journal-tail delivers each entry once across scheduled runs, even if each run passes the current time as --since.
# Weight: 0.75
# Needs: need journalctl=systemd /lib/systemd/systemd-journal-remote=systemd-journal-remote
. "$(dirname "$0")/../lib.sh"
requires journalctl /lib/systemd/systemd-journal-remote

conformance journal-tail
