#!/bin/bash
# Step 10 of docs/whole-platform.md: during a minor upgrade no request fails, and no line of the application is lost.
# Weight: all
# Needs: root, need_platform
# Suite: gate
# After: platform/whole-2-delivery
# shellcheck disable=SC2016 # for jq and the hosts' shells
. "$(dirname "$0")/../lib.sh"
uses platform
uses operations settings
platform_lab 2

eventually 120 page
edit_document '.cluster += {$kubernetes}' --arg kubernetes "$KUBERNETES_VERSION"
expect 0 as_client guide 10
cp "$OUT" "$WORK/observed.ndjson"
[ "$(observation '.command_status == 0 and all(., .applications[0]; .requests > 0 and .failed == 0)')" = true ] || fail "$(observation_text)"
upgrade_is_done || fail "the versions are: $(kubectl get nodes)"
assert_privileged_pod_refused
proved "the upgrade took $(observation '.elapsed_ms / 1000 | round') s: $(observation_text)"

# Each pod numbers its requests, so a lost or repeated line shows within a pod, and a lost end in the total.
requests=$(observation '.applications[0].requests')
has_all_lines() {
  es-query --platform platform.yaml --index logs-pods-main --since 2h --limit 1000000 'kubernetes.namespace:shop AND message:upgrade' |
    jq -sc 'group_by(."kubernetes.pod.name")[] | map(.message | capture("request (?<n>[0-9]+)").n | tonumber) |
      {lines: length, distinct: (unique | length), span: (max - min + 1)}' | tee "$WORK/lines" | jq_check -s "(map(.lines) | add) >= $requests"
}
eventually 300 has_all_lines
cp "$WORK/lines" "$OUT"
assert_records 'length > 2 and all(.lines == .distinct and .lines == .span)'
proved "Elasticsearch has $(jq -s 'map(.lines) | add' "$OUT") lines of $(wc -l <"$OUT") pods for $requests requests, each once"

is_spread() { kubectl -n shop get pods -o json | jq_check '[.items[].spec.nodeName] | sort == ["w1", "w2"]'; }
eventually 120 is_spread
proved "the drains leave both pods on one worker, and they spread again without a command"
