# shellcheck shell=bash
# shellcheck disable=SC2016 # for jq and the hosts' shells
# The faults of tests/e2e/platform/whole-6-alarms.sh. Each has the functions break_NAME and mend_NAME, and a subject.

declare -gA SUBJECTS=(
  [crash_loop]='default/deployment/crasher.*(crash|Crash)'
  [backup]='cp2: the last backup has not reached the off-site store'
  [elasticsearch]='elasticsearch|es\.lan'
  [disk]='w1.*/var/lib/bareplane'
  [haproxy]='lb2.*haproxy'
  [shipper]='cp3.*bareplane-logs-journal'
  [silence]='lb1 has stopped reporting'
  [certificate]='git\.lan:8443.*certificate'
  [worker]='w2 is not ready'
  [ingress]='http.*no server|no server.*http'
  [scheduler]='kube-scheduler'
  [quorum]='etcd has no quorum'
)

break_crash_loop() { kubectl create deployment crasher --image "$BUSYBOX_IMAGE" -- false; }
mend_crash_loop() { kubectl delete deployment crasher; }

break_backup() { hosts exec cp2 sh -c 'cd /etc/bareplane/agents && cp backup-secret /root && echo revoked >backup-secret && ! systemctl start bareplane-backup'; }
mend_backup() { hosts exec cp2 sh -c 'cp /root/backup-secret /etc/bareplane/agents && systemctl start bareplane-backup'; }

break_elasticsearch() { elastic_kill "$WORK"; }
mend_elasticsearch() { elastic_start "$WORK"; }

break_disk() {
  hosts exec w1 sh -ec 'cd /var/lib && systemctl stop bareplane-logs-journal && mv bareplane bareplane.old && mkdir bareplane
    mount -t tmpfs -o size=32m disk bareplane && cp -a bareplane.old/. bareplane && systemctl start bareplane-logs-journal
    ! cat /dev/zero >bareplane/filler 2>/dev/null'
}
mend_disk() { hosts exec w1 rm /var/lib/bareplane/filler; }

break_haproxy() { hosts exec lb2 systemctl stop haproxy; }
mend_haproxy() { hosts exec lb2 systemctl start haproxy; }

break_shipper() { hosts exec cp3 systemctl stop bareplane-logs-journal; }
mend_shipper() { hosts exec cp3 systemctl start bareplane-logs-journal; }

break_silence() { hosts exec lb1 systemctl stop bareplane-checks.timer; }
mend_silence() { hosts exec lb1 systemctl start bareplane-checks.timer; }

# serve_certificate DAYS
serve_certificate() {
  [ -z "${CERTIFICATE_JOB:-}" ] || end_job "$CERTIFICATE_JOB"
  openssl req -x509 -days "$1" -subj /CN=site -addext subjectAltName=DNS:git.lan -addext basicConstraints=CA:false \
    -key "$WORK/site/server.key" -CA "$WORK/site/ca.crt" -CAkey "$WORK/site/ca.key" -out "$WORK/watched.crt"
  site_job openssl s_server -quiet -www -accept "$SITE_ADDRESS:8443" -cert "$WORK/watched.crt" -key "$WORK/site/server.key"
  CERTIFICATE_JOB=$JOB
}
break_certificate() { serve_certificate 1; }
mend_certificate() { serve_certificate 90; }

break_worker() { hosts kill w2; }
mend_worker() { TIMEOUT_FACTOR=5 hosts on w2; }

select_ingress() { kubectl -n ingress patch service traefik --patch "{\"spec\": {\"selector\": {\"typo\": $1}}}"; }
break_ingress() { select_ingress '"yes"'; }
mend_ingress() { select_ingress null; }

# stop_static_pod NAME HOST…
stop_static_pod() { local host && for host in "${@:2}"; do hosts exec "$host" mv "/etc/kubernetes/manifests/$1.yaml" /root; done; }
start_static_pod() { local host && for host in "${@:2}"; do hosts exec "$host" mv "/root/$1.yaml" /etc/kubernetes/manifests; done; }
break_scheduler() { stop_static_pod kube-scheduler cp1 cp2 cp3; }
mend_scheduler() { start_static_pod kube-scheduler cp1 cp2 cp3; }

# cp1 reports for the cluster until then.
break_quorum() { hosts cut cp1 && stop_static_pod etcd cp2; }
mend_quorum() { hosts mend cp1 && start_static_pod etcd cp2; }

# Adds a URL to the document, and removes the updater, whose chart exists only from stage 2 on.
serve_watched_site() {
  serve_certificate 90
  edit_document 'del(.image_updates) | .monitoring += {urls: ["https://git.lan:8443/"], ca_file: "/etc/bareplane/ca.crt"}'
  expect 0 cluster-up apply --part monitoring,updates platform.yaml
}

# own_problems METHOD PARAMETERS: prints the names of the problems of our checks. It leaves out the heartbeat, and warnings about this
# machine: a nearly full disk, and load that delays requests.
own_problems() {
  zabbix_do "$WORK/zabbix" "$1" "$(jq -n "$2")" |
    jq -r '.[] | select((.name | test("^Linux|^Zabbix|^Heartbeat")) or .severity == "2" and (.name | test("% full|longer than")) | not).name'
}

is_calm() { own_problems problem.get '{}' >"$WORK/open" && ! grep . "$WORK/open"; }
await_calm() { eventually 600 is_calm; }

# first_mail SINCE REGEX: prints the first message since that time whose subject matches.
first_mail() { mails "$WORK/mail" | jq_check -cs --arg subject "$2" "map(select(.time >= $1 and (.subject | test(\$subject))))[0]"; }

# assert_alarms FAULT…: causes these faults together, and ends them once each has sent its mail.
assert_alarms() {
  local fault
  local -A since
  for fault; do since[$fault]=$EPOCHSECONDS && expect 0 "break_$fault"; done
  for fault; do
    eventually 330 first_mail "${since[$fault]}" "^Problem: .*(${SUBJECTS[$fault]})"
    assert_records ".[0] | .to == \"oncall@shop.lan\" and (.body | test(\"next: .\") and test(\"man bareplane-alarms\"))"
    record_time "the mail about $fault" "$(jq ".time - ${since[$fault]}" "$OUT")" 300
    proved "$(jq -r .subject "$OUT")"
  done
  for fault; do since[$fault]=$EPOCHSECONDS && expect 0 "mend_$fault"; done
  for fault; do eventually 600 first_mail "${since[$fault]}" "^Resolved: .*(${SUBJECTS[$fault]})"; done
  await_calm
  proved "each end is reported, and no problem stays open"
}
