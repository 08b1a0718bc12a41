#!/bin/bash
# host-install stops trusting the key in the image when the installed system has booted. The host is a stand-in for ssh.
# Weight: 0.25
. "$(dirname "$0")/../lib.sh"
requires host-install ssh-keygen
cd "$WORK"
export WORK UUID=4c4c4544-0000-4000-8000-000000000021 PATH=$WORK:$PATH
cat >platform.yaml <<END
version: 1
cluster: {name: lab, kubernetes: "1.34.3"}
network: {node_cidrs: [10.77.0.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, api_endpoint: 10.77.0.21}
defaults: {ssh: {user: root}}
host_image: {authorized_keys: key.pub}
hosts: [{name: cp1, roles: [control-plane], ip: 10.77.0.21, uuid: $UUID, install: {macs: ["52:54:00:00:00:01"], disks: [FIRST, SECOND]}}]
END
files=platform.hosts/hosts/cp1
install -Dt $files "$ROOT"/tests/fixtures/stored/host-install/{image.json,installation.json,known_hosts}
sed -i 's/"done"/"written"/' $files/installation.json
jq -r .host_key $files/installation.json >key.pub
cat >ssh <<'END'
#!/bin/bash
case " $* " in
  *" -G "*) printf 'hostname cp1\nuserknownhostsfile %s\n' "$WORK/known_hosts" ;;
  *HostKeyAlias=bareplane-live*) exit 255 ;;
  *) [ -e "$WORK/booted" ] || exit 255
    jq -c '{uuid: env.UUID, settings_sha256: "", table_id: .table_ids[0]}' "$WORK/platform.hosts/hosts/cp1/installation.json" ;;
esac
END
chmod +x ssh

expect 3 host-install apply --host cp1 --timeout 1ms platform.yaml
[ -s $files/known_hosts ] || fail "an unfinished installation has lost the live system's key"
touch booted
expect 0 host-install apply --host cp1 platform.yaml
[ ! -e $files/known_hosts ] || fail "the key in the image is still trusted"
grep -qFf key.pub known_hosts || fail "the installed system's key is not trusted"
proved "the image's key is trusted until the installed system has answered"
