#!/bin/bash
# journal-tail delivers each entry once over scheduled runs, also if each run gives the present time as --since.
# Weight: 0.75
# Needs: need journalctl=systemd /lib/systemd/systemd-journal-remote=systemd-journal-remote
. "$(dirname "$0")/../lib.sh"
requires journalctl /lib/systemd/systemd-journal-remote

conformance journal-tail
