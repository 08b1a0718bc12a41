# shellcheck shell=bash
# The part `backup` of cluster-up, and backups for other flows.

# backup_setting KEY DEFAULT: prints a key of cluster.backup, as an argument for ssh-fan.
backup_setting() {
  local value
  value=$(inventory get "cluster.backup.$1" "$PLATFORM" 2>/dev/null) || value=$2
  printf '%s\n' "${value//\{/\{\{}"
}
backup_dir() { backup_setting dir /var/backups/bareplane; }

# take_backup HOSTS [ARG…]: backs up these control planes into the document's directory. Arguments go to etcd-check.
take_backup() {
  install_commands "$1" etcd-check
  fan "$1" run --records --host-timeout 35m -- "$BIN/etcd-check" backup --dir "$(backup_dir)" "${@:2}"
}

# backup_timer HOSTS check|plan|apply
backup_timer() {
  run_step "$1" backup-timer "$2" "$(backup_setting schedule daily)" \
    "${COMMANDS:-/usr/local/bin}" "$(backup_dir)" "$(backup_setting keep 7)"
}

# Only systemd knows which schedules are valid.
preflight_backup() {
  [[ $(backup_setting schedule daily) =~ ^(daily|off)$ ]] || collect differences backup_timer seed check
}

part_backup() { backup_timer chosen "$VERB"; }
