# shellcheck shell=bash
# Gitea on loopback, with SQLite:
#
#   need_gitea        installs it from conda-forge
#   gitea_up DIR      starts it at GITEA_URL. GITEA_TOKEN is a token of the user `shop`
#   gitea_down DIR

need_gitea() { need git=git curl=curl && need_forge GITEA gitea; }

gitea_up() {
  local port home=$1/gitea run=()
  port=$(free_port)
  GITEA_URL=http://127.0.0.1:$port
  mkdir -p "$home/custom/conf" && cp "$GITEA/bin/gitea" "$home"
  cat >"$home/custom/conf/app.ini" <<END
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = $port
ROOT_URL = $GITEA_URL/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[actions]
ENABLED = false
[log]
LEVEL = warn
END
  # Gitea refuses to run as root.
  if [ "$(id -u)" = 0 ]; then
    chmod a+x "$1" && chown -R nobody "$home"
    run=(setpriv --reuid nobody --regid nogroup --clear-groups env USER=nobody)
  fi
  run+=(env -C "$home" -u TMPDIR -u GIT_CONFIG_GLOBAL HOME="$home" GITEA_WORK_DIR="$home" "$home/gitea")
  "${run[@]}" migrate >"$1/gitea.log" 2>&1
  "${run[@]}" admin user create --username shop --email shop@example.org --random-password --must-change-password=false >>"$1/gitea.log" 2>&1
  GITEA_TOKEN=$("${run[@]}" admin user generate-access-token --username shop --scopes write:repository,write:user --raw | tail -n 1)
  export GITEA_URL GITEA_TOKEN
  "${run[@]}" web >>"$1/gitea.log" 2>&1 &
  echo $! >"$1/gitea.pid"
  wait_for 60 curl -fs -o /dev/null --max-time 5 "$GITEA_URL/api/v1/version"
}

gitea_down() {
  [ -e "$1/gitea.pid" ] || return 0
  kill "$(cat "$1/gitea.pid")" 2>/dev/null || true
  wait_child 120 "$(cat "$1/gitea.pid")" 2>/dev/null || true
  rm "$1/gitea.pid"
}
