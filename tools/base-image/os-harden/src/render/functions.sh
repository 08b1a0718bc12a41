# shellcheck shell=sh
# shellcheck disable=SC2016,SC2030,SC2031 # awk programs and file names are text; functions are subshells
set -eu
umask 022
export LC_ALL=C
TAB=$(printf '\t')

# rewrite FILE MODE PROGRAM: filters a file through awk, atomically. MODE is for a new file.
rewrite() (
  file=$1
  [ ! -L "$file" ] || file=$(readlink -f "$file")
  new=$file.os-harden
  mkdir -p "${file%/*}"
  rm -f "$new"
  if [ -e "$file" ]; then
    cp -a "$file" "$new"
    awk "$3" <"$file" >"$new"
    if [ "$(cat "$file")" = "$(cat "$new")" ]; then exec rm "$new"; fi
  else
    : | awk "$3" >"$new"
    chmod "$2" "$new"
  fi
  mv -f "$new" "$file"
  printf 'changed %s\n' "$1"
)

# is_running: whether systemd or OpenRC has booted this system.
is_running() { [ -d /run/systemd/system ] || [ -d /run/openrc/started ]; }

# comment FILE LINE
comment() (
  export NUMBER="$2"
  rewrite "$1" 0644 'NR == ENVIRON["NUMBER"] { $0 = "#os-harden# " $0 } 1'
)

# correct RULE VALUE CURRENT: prints the value that replaces CURRENT, or nothing if that passes.
correct() (
  [ -n "$3" ] || { printf %s "$2"; exit; }
  case $1:$3 in
    umask:*[!0-7]* | mode:*[!0-7]*) printf %s "$2" ;;
    umask:*) [ $((0$3 | 0$2)) = $((0$3)) ] || printf "%0${#2}o" $((0$3 | 0$2)) ;;
    mode:*) [ $((0$3 & 0$2)) = $((0$3)) ] || printf "%0${#2}o" $((0$3 & 0$2)) ;;
    *) RULE=$1 VALUE=$2 CURRENT=$3 awk 'BEGIN {
      split(ENVIRON["RULE"], rule, ";"); now = tolower(ENVIRON["CURRENT"])
      if (rule[1] == "list" && now !~ /^[-+^]/) {
        count = split(ENVIRON["CURRENT"], items, ",")
        for (i = 1; i <= count; i++)
          if ((rule[2] == "" || index("," rule[2] ",", "," items[i] ",")) && !index("," rule[3] ",", "," items[i] ","))
            kept = kept (kept == "" ? "" : ",") items[i]
        if (kept != ENVIRON["CURRENT"]) printf "%s", (kept == "" ? ENVIRON["VALUE"] : kept)
        exit
      }
      if (rule[1] == "range") {
        for (rest = (now == "always" ? "1" : now); match(rest, /^-?[0-9]+[smhdw]?/); rest = substr(rest, RLENGTH + 1)) {
          unit = substr(rest, RLENGTH, 1)
          number += substr(rest, 1, RLENGTH) * (unit == "m" ? 60 : unit == "h" ? 3600 : unit == "d" ? 86400 : unit == "w" ? 604800 : 1)
        }
        passes = rest == "" && (rule[2] == "" || number >= rule[2] + 0) && (rule[3] == "" || number <= rule[3] + 0)
      } else passes = index(tolower(ENVIRON["RULE"]) ";", ";" now ";")
      if (!passes) printf "%s", ENVIRON["VALUE"]
    }' ;;
  esac
)

# drop_ins DIRECTORY...: lists *.conf by name; the first directory that has a name wins.
drop_ins() (
  for directory; do
    for file in "$directory"/*.conf; do [ ! -e "$file" ] || printf '%s\n' "$file"; done
  done | awk -F/ '!seen[$NF]++ { print $NF "/" $0 }' | sort -t/ -k1,1 | cut -d/ -f2-
)

# sources FORM FILE: lists a configuration's files in the order in which they are read.
sources() (
  case $1:$2 in
    apt:*)
      for file in "$2".d/*; do
        case ${file##*/} in *.conf) ;; *.*) continue ;; esac
        printf '%s\n' "$file"
      done
      printf '%s\n' "$2"
      ;;
    sysctl:boot)
      if [ -e /etc/alpine-release ]; then
        for file in /lib/sysctl.d/*.conf /usr/lib/sysctl.d/*.conf; do
          [ -e "/etc/sysctl.d/${file##*/}" ] || printf '%s\n' "$file"
        done
        drop_ins /etc/sysctl.d
      else
        drop_ins /etc/sysctl.d /run/sysctl.d /usr/local/lib/sysctl.d /usr/lib/sysctl.d /lib/sysctl.d
      fi
      ;;
    sysctl:/etc/ufw/*) if grep -qsix "ENABLED=[\"']*yes[\"']*" /etc/ufw/ufw.conf; then printf '%s\n' "$2"; fi ;;
    *:/etc/systemd/*)
      printf '%s\n' "$2"
      name=${2#/etc/}.d
      drop_ins "/etc/$name" "/run/$name" "/usr/local/lib/$name" "/usr/lib/$name" "/lib/$name"
      ;;
    *:/etc/security/pwquality.conf) drop_ins "$2.d" && printf '%s\n' "$2" ;;
    *) printf '%s\n' "$2" ;;
  esac
)

# lookup FORM FILE SECTION KEY: sets number, source and current to the last assignment of a key.
lookup() {
  found=$(sources "$1" "$2" | FORM=$1 SECTION=$3 KEY=$4 awk '
    BEGIN { form = ENVIRON["FORM"]; key = ENVIRON["KEY"]; if (form == "sysctl") gsub("/", ".", key) }
    form == "apt" { key = tolower(key); sub(/.*::/, "", key) }
    {
      for (section = number = 0; (getline line <$0) > 0;) {
        number++; gsub(/\t/, " ", line); sub(/^ +/, "", line); sub(/( *\r| +)$/, "", line)
        if (ENVIRON["SECTION"] == "") sub(/ +#.*/, "", line)
        if (line ~ /^([#;]|\/\/)/) continue
        if (line ~ /^\[.*\]$/) { section = substr(line, 2, length(line) - 2); continue }
        if (form == "apt") {
          at = index(tolower(line), key " ")
          if (!at || substr(" " line, at, 1) !~ /[ :;{]/) continue
          value = substr(line, at + length(key)); sub(/;.*/, "", value)
        } else {
          name = line; sub(/[ =].*/, "", name); value = substr(line, length(name) + 1)
          if (form == "sysctl") { sub(/^-/, "", name); gsub("/", ".", name) }
          if (name != key || (ENVIRON["SECTION"] != "" && section != ENVIRON["SECTION"])) continue
        }
        sub(/^ *=? *"?/, "", value); sub(/"$/, "", value)
        if (value != "") last = number "\t" $0 "\t" value
      }
      close($0)
    }
    END { print last }')
  number=${found%%"$TAB"*} current=${found##*"$TAB"} source=${found#*"$TAB"}
  source=${source%"$TAB"*}
}

# set_line FILE MODE SECTION KEY SEPARATOR VALUE [HEADER]: replaces the last line of a key, or adds one.
set_line() (
  export SECTION="$3" KEY="$4" SEPARATOR="$5" VALUE="$6" HEADER="${7:-}"
  rewrite "$1" "$2" '
    BEGIN { key = ENVIRON["KEY"]; gap = ENVIRON["SEPARATOR"]; section = ENVIRON["SECTION"]; inside = section == "" }
    { lines[NR] = line = $0; sub(/^[ \t]+/, "", line); rest = substr(line, length(key) + 1) }
    section != "" && line ~ /^\[/ { inside = index(line, "[" section "]") == 1 }
    inside { end = NR }
    inside && index(line, key) == 1 && rest ~ /^[ \t=]/ {
      at = NR; if (ENVIRON["SEPARATOR"] == "\t" && match(rest, /^[ \t]+/)) gap = substr(rest, 1, RLENGTH)
    }
    END {
      new = key gap ENVIRON["VALUE"]
      if (!NR && ENVIRON["HEADER"] != "") print "# By os-harden."
      for (i = 1; i <= NR; i++) { print (i == at ? new : lines[i]); if (!at && i == end) print new }
      if (!end) print (section == "" ? "" : "[" section "]\n") new
    }'
)

# set_apt FILE KEY VALUE: the last assignment wins, and a line may hold others.
set_apt() (
  export KEY="$2" VALUE="$3"
  rewrite "$1" 0644 '!($1 == ENVIRON["KEY"] && NF == 2 && $2 ~ /^"[^"]*";$/)
    END { print ENVIRON["KEY"] " \"" ENVIRON["VALUE"] "\";" }'
)

# setting FORM MAIN_FILE FILE_TO_EDIT SECTION KEY VALUE RULE
setting() (
  lookup "$1" "$2" "$4" "$5"
  if [ "$5:$current" = HOME_MODE: ]; then
    lookup "$1" "$2" "" UMASK
    case $current in "" | *[!0-7]*) current= ;; *) current=$(printf %04o $((0777 & ~0$current))) ;; esac
  fi
  value=$(correct "$7" "$6" "$current")
  [ -n "$value" ] || exit 0
  case $1:$4 in
    apt:*) set_apt "$3" "$5" "$value" ;;
    words:*) set_line "$3" 0644 "" "$5" "$TAB" "$value" ;;
    *:) set_line "$3" 0644 "" "$5" " = " "$value" ;;
    *) set_line "$3" 0644 "$4" "$5" = "$value" ;;
  esac
  while lookup "$1" "$2" "$4" "$5" && [ -n "$source" ] && [ "$source" != "$3" ] && [ -n "$(correct "$7" "$6" "$current")" ]; do
    if [ "$1" = apt ]; then set_apt "$source" "$5" "$value"; exit; fi
    comment "$source" "$number"
  done
)

# parameter KEY VALUE RULE: a passing value that the machine already has is kept.
parameter() (
  own=/etc/sysctl.d/99-zz-bareplane-hardening.conf value='' fails='' at_boot=''
  for reader in boot /etc/sysctl.conf /etc/ufw/sysctl.conf; do
    lookup sysctl "$reader" "" "$1"
    [ -n "$current" ] || continue
    [ "$reader" = /etc/sysctl.conf ] || at_boot=yes
    if [ -n "$(correct "$3" "$2" "$current")" ]; then fails=yes; else value=${value:-$current}; fi
  done
  [ -n "$fails" ] || [ -z "$at_boot" ] || exit 0
  if [ -z "$value" ] && is_running; then
    current=$(sysctl -e -n "$1") || current=
    [ -n "$(correct "$3" "$2" "$current")" ] || value=$current
  fi
  set_line $own 0644 "" "$1" " = " "${value:-$2}" header
  for reader in boot /etc/sysctl.conf /etc/ufw/sysctl.conf; do
    while lookup sysctl "$reader" "" "$1" && [ -n "$source" ] && [ "$source" != $own ] && [ -n "$(correct "$3" "$2" "$current")" ]; do
      comment "$source" "$number"
    done
  done
)

# sshd_lines FILE KEYWORD SCOPE: lists the lines for all connections, with includes in place. Scope 1 is
# below `Match all`, and wins over scope 2. Included patterns are listed with scope 3.
sshd_lines() (
  [ -f "$1" ] || exit 0
  KEY=$2 awk -v scope="$3" '
    { sub(/^[ \t]+/, ""); sub(/([ \t]+#.*|[ \t\r]+)$/, ""); gsub(/"/, ""); name = $0; sub(/[ \t=].*/, "", name) }
    { value = substr($0, length(name) + 1); sub(/^[ \t]*=?[ \t]*/, "", value); name = tolower(name) }
    { key = tolower(ENVIRON["KEY"]); sub(/^challengeresponse/, "kbdinteractive", key); sub(/^challengeresponse/, "kbdinteractive", name) }
    name == "match" { scope = tolower(value) == "all" }
    scope && (name == "include" || name == key) { print scope, NR, name, value }' <"$1" |
    while read -r scope number name value; do
      if [ "$name" != include ]; then printf '%s\t%s\t%s\t%s\n' "$scope" "$number" "$1" "$value"; continue; fi
      printf '%s\n' "$value" | tr -s ' \t' '\n' | while read -r pattern; do
        case $pattern in /*) ;; *) pattern=/etc/ssh/$pattern ;; esac
        printf '3\t%s\n' "$pattern"
        for file in $pattern; do sshd_lines "$file" "$2" "$scope"; done
      done
    done
)

# sshd_lookup KEYWORD: sets number, source and current to the line in effect.
sshd_lookup() {
  config=/etc/ssh/sshd_config
  [ -e $config ] || config=/usr$config
  lines=$(sshd_lines $config "$1" 2)
  found=$(printf '%s\n' "$lines" | awk '!($1 in first) { first[$1] = substr($0, 3) } END { print (1 in first ? first[1] : first[2]) }')
  number=${found%%"$TAB"*} current=${found##*"$TAB"} source=${found#*"$TAB"}
  source=${source%"$TAB"*}
}

# sshd_setting KEYWORD VALUE RULE
sshd_setting() (
  sshd_lookup "$1"
  value=$(correct "$3" "$2" "$current")
  [ -n "$value" ] || exit 0
  if printf '%s\n' "$lines" | grep -qxF -e "3$TAB/etc/ssh/sshd_config.d/*.conf" -e "3$TAB/etc/ssh/sshd_config.d/*"; then
    set_line /etc/ssh/sshd_config.d/00-bareplane-hardening.conf 0600 "" "$1" " " "$value" header
  else
    [ -e /etc/ssh/sshd_config ] || [ ! -e $config ] || install -D -m 0600 $config /etc/ssh/sshd_config
    export LINE="$1 $value"
    rewrite /etc/ssh/sshd_config 0600 'BEGIN { print ENVIRON["LINE"] } 1'
  fi
  while sshd_lookup "$1" && [ -n "$source" ] && [ -n "$(correct "$3" "$2" "$current")" ]; do comment "$source" "$number"; done
)

# block_module NAME
block_module() (
  export NAME="$1"
  set_line /etc/modprobe.d/bareplane-hardening.conf 0644 "" "install $1" " " /bin/false header
  rewrite /etc/modprobe.d/bareplane-hardening.conf 0644 'BEGIN { line = "blacklist " ENVIRON["NAME"] }
    $0 == line { found = 1 } 1; END { if (!found) print line }'
)

# mount_option MOUNT_POINT OPTION
mount_option() (
  [ -f /etc/fstab ] || exit 0
  export POINT="${1%/}" OPTION="$2"
  [ "$POINT" != /dev/shm ] || rewrite /etc/fstab 0644 '$1 !~ /^#/ && $2 ~ /^\/dev\/shm\/?$/ { found = 1 } 1
    END { if (!found) print "tmpfs /dev/shm tmpfs nosuid,nodev 0 0" }'
  rewrite /etc/fstab 0644 '
    function plain(word) { sub(/^no/, "", word); return word }
    $1 !~ /^#/ && NF > 2 && ($2 == ENVIRON["POINT"] || $2 == ENVIRON["POINT"] "/") {
      last = ""; count = split($4, options, ",")
      for (i = 1; i <= count; i++) if (plain(options[i]) == plain(ENVIRON["OPTION"])) last = options[i]
      for (end = i = 0; i++ < 4 && match(substr($0, end + 1), /^[ \t]*[^ \t\r]+/);) end += RLENGTH
      if (last != ENVIRON["OPTION"]) $0 = substr($0, 1, end) (NF > 3 ? "," : " defaults,") ENVIRON["OPTION"] substr($0, end + 1)
    } 1'
)

# remove_word FILE WORD WITH: from the lines that have the word WITH; from all if that is empty.
remove_word() (
  [ -f "$1" ] || exit 0
  export WORD="$2" WITH="$3"
  rewrite "$1" 0644 '$1 !~ /^#/ {
      applies = ENVIRON["WITH"] == ""; kept = ""
      for (i = 1; i <= NF; i++) if ($i == ENVIRON["WITH"]) applies = 1
      for (rest = $0; applies && match(rest, /^[ \t]*[^ \t]+/); rest = substr(rest, length(part) + 1)) {
        word = part = substr(rest, 1, RLENGTH)
        if (!sub(/^[ \t]+/, "", word) || word != ENVIRON["WORD"]) kept = kept part
      }
      $0 = kept rest
    } 1'
)

# lock USER: only if the password is empty.
lock() (
  export NAME="$1"
  rewrite /etc/shadow 0640 'BEGIN { FS = OFS = ":" } $1 == ENVIRON["NAME"] && $2 == "" { $2 = "!" } 1'
)

# mask UNIT: a unit file in its place is kept beside it.
mask() (
  link=/etc/systemd/system/$1
  [ "$(readlink "$link")" != /dev/null ] || exit 0
  [ -L "$link" ] || [ ! -e "$link" ] || mv "$link" "$link.os-harden"
  mkdir -p /etc/systemd/system
  ln -sfn /dev/null "$link"
  printf 'changed %s\n' "$link"
)

# restrict PATH FORBIDDEN_BITS STICKY_BIT OWNER GROUP EXPECTED_OWNER: empty arguments change nothing.
restrict() (
  [ -e "$1" ] || exit 0
  if [ "$(readlink -f "$1")" != "$(printf %s "$1")" ] || { [ -n "$6" ] && [ "$(stat -c %U "$1")" != "$6" ]; }; then
    printf 'skipped %s: here it is a link or has another owner\n' "$1" >&2
    exit 0
  fi
  before=$(stat -c '%a %u %g' "$1")
  mode=$((0${before%% *} & ~0$2))
  [ $((mode & 2)) = 0 ] || mode=$((mode | 0$3))
  [ -z "$4" ] || [ "$(stat -c %U "$1")" = "$4" ] || chown -- "$4" "$1"
  [ -z "$5" ] || [ "$(stat -c %G "$1")" = "$5" ] || chgrp -- "$5" "$1"
  chmod "$(printf %05o $mode)" "$1"
  [ "$(stat -c '%a %u %g' "$1")" = "$before" ] || printf 'changed %s\n' "$1"
)

# put FILE MODE GROUP CONTENT: an existing file keeps its mode and owner.
put() (
  [ -z "$3" ] || [ -e "$1" ] || group=$3
  export CONTENT="$4"
  rewrite "$1" "$2" 'BEGIN { printf "%s", ENVIRON["CONTENT"] }'
  [ -z "${group:-}" ] || chgrp -- "$group" "$1"
)

# remove FILE
remove() {
  if [ -e "$1" ]; then rm -f "$1" && printf 'changed %s\n' "$1"; fi
}

# require_key FILE...: stops unless one of the files has a key without a forced command.
require_key() {
  for file; do
    if grep -sv -e '^[[:space:]]*#' -e 'command=' "$file" | grep -q AAAA; then return 0; fi
  done
  printf 'nothing is changed, since nobody might be able to log in: no key in %s\n' "$*" >&2
  exit 1
}
