#!/bin/bash
# runtime-config judges and fixes configurations as the real containerd 1.x and 2.x start with them.
# Weight: 1
# Needs: root, need containerd=containerd, need_containerd2
. "$(dirname "$0")/../lib.sh"
uses oracles
need containerd=containerd
need_containerd2
unshare --map-root-user --net true || skip "no user namespaces"

python3 - "$ROOT/tests/fixtures/containerd/samples.txt" "$WORK/samples" <<'END'
import re, sys
from pathlib import Path

PLUGINS = {"grpc": "grpc.v1.cri", "runtime": "cri.v1.runtime", "images": "cri.v1.images"}
RUNC = '[@{}.containerd.runtimes.runc]\nruntime_type = "io.containerd.runc.v2"\noptions = {{SystemdCgroup = true}}'
for sample in Path(sys.argv[1]).read_text().split("\n=== ")[1:]:
    name, text = sample.split("\n", 1)
    if "@runc" in text:
        text = text.replace("@runc", RUNC.format(re.findall(r"\[@(\w+)", text.split("@runc")[0])[-1]))
    path = Path(sys.argv[2], name if "/" in name else f"{name}/config.toml")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(re.sub(r"@(\w+)", lambda match: f'plugins."io.containerd.{PLUGINS[match[1]]}"', text) + "\n")
END

expect 0 "$ROOT/tests/bench/cluster-containerd" --containerd containerd --containerd "$CONTAINERD2/containerd" "$WORK/samples"
[ "$(grep -c '(100 %)' "$OUT")" = 2 ] || fail "runtime-config and containerd disagree: $(cat "$OUT")"
proved "$(find "$WORK/samples" -name config.toml | wc -l) configurations get the verdict of the real containerd, before and after apply"
