# shellcheck shell=bash
# shellcheck disable=SC2016 # for jq and the hosts' shells
# What the two soaks share: the faults, and the checks after them. The records stay in $RESULTS.

uses platform platform/alarms recovery
export SEED=${SEED:-$RANDOM} HOST_DISK_SIZE=2g TIMEOUT_FACTOR=2 PYTHONDONTWRITEBYTECODE=1
RESULTS=$CACHE/logs/soak-${0##*/}-$SEED
ALL_HOSTS=(lb1 lb2 cp1 cp2 cp3 w1 w2) BROKEN=()
declare -gA FILLERS

break_cable() { hosts cut "$1"; }
mend_cable() { hosts mend "$1"; }
break_power() { hosts kill "$1"; }
mend_power() { TIMEOUT_FACTOR=5 hosts on "$1"; }

# Like a runaway writer, it also takes the space that others free.
keep_filling() { while sleep 1; do cat /dev/zero >>"$1" 2>/dev/null || true; done; }
break_space() { site_job keep_filling "$CLUSTER_STATE/disks/$1/limited/filler" && FILLERS[$1]=$JOB; }
mend_space() { end_job "${FILLERS[$1]}" && rm "$CLUSTER_STATE/disks/$1/limited/filler"; }

break_zabbix() { zabbix_server_down "$WORK/zabbix"; }
mend_zabbix() { zabbix_server "$WORK/zabbix" 7.0 "${ZABBIX_SETTINGS[@]}"; }
break_registry() { registry_down "$WORK/site"; }
mend_registry() { start_registry; }
break_git() { stop_git; }
mend_git() { start_git; }
break_kafka() { kafka_kill "$WORK/kafka" 1; }
mend_kafka() { kafka_start "$WORK/kafka" 1; }
break_database() { postgres_stop "$WORK/pg" immediate; }
mend_database() { postgres_start "$WORK/pg"; }

# Applies the document. Its backups keep their default, so only the timer is changed to start one every ten minutes.
prepare_soak() {
  local name
  rm -rf "$RESULTS" && mkdir -p "$RESULTS"
  echo "seed $SEED; the records are in $RESULTS"
  set_worker_weights 4
  expect 0 cluster-up apply platform.yaml
  for name in cp1 cp2 cp3; do
    printf '[Timer]\nOnCalendar=*:0/10\nRandomizedDelaySec=0\n' | hosts exec $name sh -ec '
      mkdir -p /etc/systemd/system/bareplane-backup.timer.d
      cat >/etc/systemd/system/bareplane-backup.timer.d/soak.conf
      systemctl daemon-reload && systemctl restart bareplane-backup.timer'
  done
}

measure_footprint() { python3 "$ROOT/tests/soak/footprint.py" "$CLUSTER_LAB" "$CLUSTER_STATE/disks" "$BAREPLANE_BIN" >"$RESULTS/footprint-$1"; }

# make_change NUMBER: makes a third of the soak's CHANGES, once the platform has recovered. Each is a function that succeeds
# if its change has taken effect.
make_change() {
  local index
  check "the status is green before change $1" finally 400 has_green_status platform.yaml
  for ((index = $1 * ${#CHANGES[@]} / 3; index < ($1 + 1) * ${#CHANGES[@]} / 3; index++)); do
    check "${CHANGES[index]//_/ }" "${CHANGES[index]}"
  done
}

# run_faults SERVER…: a step that is late delays the later ones, so that no fault and no pause gets shorter.
run_faults() {
  local origin second action kind host
  await_calm
  measure_footprint before
  python3 "$ROOT/tests/soak/timetable.py" "$SEED" "${MINUTES:-60}" "$@" >"$RESULTS/timetable"
  origin=$SECONDS
  while read -r -u 3 second action kind host; do
    sleep $((origin + second > SECONDS ? origin + second - SECONDS : 0))
    origin=$((SECONDS - second))
    echo "$(date +%T) $action $kind $host"
    echo "$EPOCHREALTIME $action $kind $host" >>"$RESULTS/faults"
    "${action}_$kind" "$host" 3<&- || fail "the lab cannot $action $kind $host"
  done 3<"$RESULTS/timetable"
  eventually 120 kubectl create configmap after-faults
  touch "$WORK/after-faults"
}

# check PROMISE COMMAND…: a broken promise does not stop the other checks, since a run takes an hour.
check() { if "${@:2}"; then proved "$1"; else echo "broken: $1" && BROKEN+=("$1"); fi; }
# finally SECONDS COMMAND…: repeats the command until it succeeds, and prints its last output.
finally() {
  local status=0
  wait_for "$1" run_or_pause "${@:2}" || status=1
  tail -q -n 80 "$OUT" "$ERR"
  return $status
}
verdict() { mails "$WORK/mail" >"$RESULTS/mails" && python3 "$ROOT/tests/soak/verdict.py" "$RESULTS" "$1"; }

has_new_backup() { [ -n "$(find "$CLUSTER_STATE"/disks/cp?/up/var/backups/bareplane -name .offsite -newer "$WORK/after-faults")" ]; }
restores_newest_backup() {
  wait_for 400 has_new_backup && backup-store list platform.yaml >"$RESULTS/backups" || return
  local name
  for name in cp1 cp2 cp3; do destroy_etcd $name; done
  cluster-restore --identity backup.key --from latest platform.yaml >"$RESULTS/restore" && finally 120 has_configmap after-faults
}

# It accepts the warnings that recall a fault for hours, and those about this machine's disk and load.
has_green_status() {
  bareplane status --timeout 60s "$@" | jq -c 'select(.record == "finding" and .severity != "info")' | tee /dev/stderr |
    jq_check -s 'none(.[]; (.check | IN("loss", "leader-changes")) or .file == "/var/lib/containerd" or (.why | test("take more than")) | not)'
}

# check_recovery STATUS_ARG…: call it while the load still runs.
check_recovery() {
  # The alarm of a fault that has come back lasts for another half hour.
  check "no problem is open" finally 1050 is_calm
  check "the status is green" finally 240 has_green_status "$@"
  bareplane status --format text --timeout 60s "$@" >"$RESULTS/status" || true
  check "each long fault has sent a message" verdict alarms
  measure_footprint after
  check "no process has grown" verdict growth
}

finish_soak() {
  check "the plan is empty" cluster-up plan --format text platform.yaml
  check "the newest backup restores" restores_newest_backup
  [ ${#BROKEN[@]} = 0 ] || fail "with seed $SEED: $(printf '%s; ' "${BROKEN[@]}")"
}
