# shellcheck shell=bash disable=SC2154 # cluster-up and lib/cluster.sh set the variables
# The optional sections of the document. Each has a part, which runs if the document has the section or a host has its
# remains.

OPTIONAL_PARTS="addons monitoring logging updates"

# setting FILTER: applies the jq filter to the document.
setting() { jq -r "$1" "$WORK/platform.json"; }

# document_path PATH: resolves a path of the document, which is relative to it.
document_path() { if [[ $1 == /* ]]; then echo "$1"; else echo "$(dirname -- "$PLATFORM")/$1"; fi; }

# Sets SECTIONS to the optional parts that the document has. Most have none, and jq is slow for a thousand hosts.
read_sections() {
  inventory normalise "$PLATFORM" >"$WORK/platform.json"
  SECTIONS=$(sed -n 's/image_updates/updates/; s/^  "\(addons\|monitoring\|logging\|updates\)":.*/\1/p' "$WORK/platform.json" | xargs)
}

has_section() { [[ " $SECTIONS " == *" $1 "* ]]; }
uses_section() { has_section "$1" && is_selected "$1"; }

# Lists the parts of this run in `parts`, and counts its steps.
choose_parts() {
  local part
  parts=()
  for part in $ALL_PARTS; do
    is_selected "$part" || continue
    [[ " $OPTIONAL_PARTS " != *" $part "* ]] || has_section "$part" || grep -qsE "\"sections\":\"[a-z ]*$part" "$WORK/state" || continue
    parts+=("$part")
  done
  STEP_COUNT=$((${#parts[@]} + 1))
  [ -z "$KUBECONFIG_OUT" ] || STEP_COUNT=$((STEP_COUNT + 1))
}

# Checks the local commands, secrets and downloads of the sections. Names all that are missing.
stage_sections() {
  local name absent=() status=0
  for name in $({ section_commands && addon_commands; } | xargs -n 1 | sort -u); do command -v "$name" >/dev/null || absent+=("$name"); done
  for name in "${absent[@]}"; do
    case $name in
      helm | curl | kubectl) say "not in the PATH: $name; install $name on this machine" ;;
      *) say "not in the PATH: $name; \`bareplane $name\` names its package" ;;
    esac
  done
  [ ${#absent[@]} = 0 ] || return 2
  stage_addons || status=$?
  stage_agents || status=$?
  return $status
}

# print_finding HOST CHECK WHY FIX
print_finding() {
  jq -nc -L "$LIB/cluster" --arg tool "${0##*/}" 'include "findings"; $ARGS.positional as [$host, $check, $why, $fix]
    | finding($host; $check; $why; $fix)' --args "$@"
  # shellcheck disable=SC2034 # for end_flow
  has_differences=1
}
