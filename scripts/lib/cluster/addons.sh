# shellcheck shell=bash disable=SC2154 # cluster-up and lib/cluster.sh set the variables
# The parts `addons` and `updates` of cluster-up. Manifests and charts are fetched and checked here, and installed by
# node-step on the first control plane.

# Prints the local commands that the add-ons need.
addon_commands() {
  uses_section addons || return 0
  setting '.addons[] | if .remove then empty elif .chart then "helm" elif (.manifest | startswith("https://")) then "curl" else empty end'
}

# fetch_chart FILE CHART REPO VERSION
fetch_chart() {
  local path dir=$WORK/chart
  path=$(document_path "$2")
  rm -rf "$dir" && mkdir "$dir"
  if [[ -n $3 || $2 == oci://* ]]; then
    helm pull ${3:+--repo "$3"} --version "$4" --destination "$dir" -- "$2" >/dev/null || return 3
  elif [ -d "$path" ]; then
    helm package --destination "$dir" -- "$path" >/dev/null || return 2
  else
    cp -- "$path" "$dir/chart.tgz" || return 2
  fi
  mv "$dir"/*.tgz "$1"
}

# stage_addon INDEX: puts the add-on's files into $WORK/addons.
stage_addon() {
  local addon name manifest chart repo version checksum file
  mapfile -t addon < <(setting ".addons[$1] | (.name, .manifest, .chart, .repo, .version, .sha256) | . // \"\"")
  name=${addon[0]} manifest=${addon[1]} chart=${addon[2]} repo=${addon[3]} version=${addon[4]} checksum=${addon[5]}
  if [ -n "$chart" ]; then
    file=$WORK/addons/$name.tgz
    setting ".addons[$1].values // {}" >"$WORK/addons/$name.values"
    fetch_chart "$file" "$chart" "$repo" "$version" || return
    if [ -n "$version" ] && ! helm show chart "$file" | grep -qxE "version: \"?v?$(sed 's/^v//; s/[.+]/\\&/g' <<<"$version")\"?"; then
      say "add-on $name: the chart does not have the version $version" && return 2
    fi
  else
    file=$WORK/addons/$name.yaml
    if [[ $manifest == https://* ]]; then
      curl -fsSL --proto =https --retry 3 --max-time 300 -o "$file" -- "$manifest" || return 3
    else
      cp -- "$(document_path "$manifest")" "$file" || return 2
    fi
  fi
  [[ -z $checksum || $(sha256sum <"$file") == "$checksum "* ]] ||
    { say "add-on $name: its sha256 is $(sha256sum <"$file" | cut -c1-64), not that of the document" && return 2; }
}

# read_secret env:NAME|file:PATH
read_secret() {
  local name=${1#env:}
  if [[ $1 == file:* ]]; then cat -- "${1#file:}"; else printenv -- "$name" || { say "the variable $name is not set" && return 1; }; fi
}

stage_updates() {
  local service reference ca
  mkdir -m 0700 "$WORK/updates"
  for service in charts registry; do
    reference=$(setting ".logins.$service | .token // .password // empty") ca=$(setting ".logins.$service.ca_file // empty")
    { [ -z "$reference" ] || read_secret "$reference"; } >"$WORK/updates/$service-secret" || return 2
    { [ -z "$ca" ] || cat -- "$ca"; } >"$WORK/updates/$service-ca" || return 2
  done
  jq --rawfile charts_secret "$WORK/updates/charts-secret" --rawfile charts_ca "$WORK/updates/charts-ca" \
    --rawfile registry_secret "$WORK/updates/registry-secret" --rawfile registry_ca "$WORK/updates/registry-ca" \
    -f "$LIB/cluster/image-updates.jq" "$WORK/platform.json" >"$WORK/addons/image-updates.yaml"
}

# Fetches all add-ons, so that a missing one ends the run before any change. Names each that fails.
stage_addons() {
  local index status worst=0
  mkdir -m 0700 "$WORK/addons"
  ! uses_section updates || stage_updates || worst=$?
  uses_section addons || return $worst
  for index in $(setting '.addons | to_entries[] | select(.value.remove | not).key'); do
    status=0
    stage_addon "$index" || status=$?
    [ $status = 0 ] || say "add-on $(setting ".addons[$index].name") is not available"
    [ $status = 0 ] || [ $worst = 2 ] || worst=$status
  done
  return $worst
}

remove_addon_files() { ssh_fan seed run -- rm -rf "$DIR/addons" >/dev/null 2>&1; }

copy_addons() {
  local VERB=apply
  [ ! -e "$WORK/addons-copied" ] || return 0
  touch "$WORK/addons-copied"
  at_exit remove_addon_files
  fan seed run -- mkdir -p -m 0700 "$DIR/addons"
  [ -z "$(ls "$WORK/addons")" ] || fan seed copy "$WORK"/addons/* "$DIR/addons/"
  [ "$(setting 'any(.addons[]?; .chart or .remove)')" = false ] || ! command -v helm >/dev/null ||
    COMMANDS="" BIN=$DIR/bin install_commands seed helm
}

# run_addon NAME NAMESPACE TIMEOUT install|remove
run_addon() {
  if has_cluster; then
    copy_addons
    fan seed script --records --host-timeout "$(($3 * 2 + 300))s" "$LIB/on-host" "$BIN" addon "$VERB" "$4" "$1" "$2" "$3"
  elif [ "$VERB $4" = "plan install" ]; then
    print_change "$seed" "add-on $1" create
    has_differences=1
  fi
}

part_addons() {
  local name namespace timeout action
  [ -s "$WORK/chosen" ] || return 0
  setting '.addons[]? | "\(.name) \(.namespace // "default") \(.timeout_s) \(if .remove then "remove" else "install" end)"' >"$WORK/addon-list"
  while read -r -u 3 name namespace timeout action; do run_addon "$name" "$namespace" "$timeout" "$action"; done 3<"$WORK/addon-list"
  has_cluster || return 0
  copy_addons
  run_step seed addon "$VERB" leftovers "$(setting '[.addons[]?.name, "image-updates"] | join(",")')"
}

part_updates() {
  [ -s "$WORK/chosen" ] || return 0
  if has_section updates; then run_addon image-updates bareplane-updates 60 install; else run_addon image-updates bareplane-updates 60 remove; fi
}
