#!/bin/bash
# While Zabbix is away, `bareplane monitor` on a control plane sends one mail and calls the webhook once.
# It runs zbx-send, except at the end of the outage; tests/soak has that with a real Zabbix.
# Weight: 0.5
# Needs: root, need_mail
[ -n "${IS_ISOLATED:-}" ] || [ "$EUID" != 0 ] || IS_ISOLATED=yes exec unshare --mount --net "$0"
. "$(dirname "$0")/../lib.sh"
uses mail
{ is_root && need_mail; } || skip "root or the mail server is missing"
trap 'status=$?; jobs -p | xargs -r kill; end_test $status' EXIT
cd "$WORK" && ip link set lo up
mount -t tmpfs run /run && mount -t tmpfs -o nr_inodes=50 state /var/lib
mkdir /run/{upper,work} && mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work etc /etc

openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout mail.key -out mail.crt 2>/dev/null
mail_server mail 127.0.0.1:587 mail.crt mail.key &
PYTHONPATH=$ROOT/tests/standins python3 -B - >posts <<'END' &
import http_stub
class Handler(http_stub.Handler):
    def do_POST(self):
        print(self.read_body().decode() if self.path == '/secret[1]%22' else "wrong path", flush=True)
        self.respond(200, b"")
http_stub.Server("8000", Handler).serve_forever()
END
within 60 is_listening 587 && within 60 is_listening 8000

sed '/^endpoints:/,$d' "$ROOT/tests/fixtures/examples/platform.yaml" >platform.yaml
cat >>platform.yaml <<END
endpoints: {zabbix: {server: "127.0.0.1:10051", api: "https://localhost"}}
logins: {zabbix: {user: Admin, password: "env:PSK", ca_file: $WORK/mail.crt}, bmc: {user: root, password: "env:PSK"}}
monitoring: {psk: "env:PSK", notify: {webhook: "env:HOOK", mail: {server: "localhost:587", from: zabbix@shop.lan, to: [oncall@shop.lan]}}}
END
for name in cp1 w1; do
  mkdir $name && PSK=$(openssl rand -hex 32) HOOK='http://127.0.0.1:8000/secret[1]"' expect 0 node-agents apply --root $name --host $name platform.yaml
done
! grep -rF 'secret[1]' w1 || fail "a worker has the webhook's URL"
cp -r cp1/etc/bareplane /etc && install -D /dev/null /var/lib/bareplane/monitor/sent

# [STATUS=0] assert_totals_after_run MAILS POSTS
assert_totals_after_run() {
  expect "${STATUS:-3}" bareplane monitor --host cp1 --commands "$BAREPLANE_BIN" /etc/bareplane/agents/platform.json
  [ "$(mails mail | wc -l) $(wc -l <posts)" = "$*" ] || fail "expected $1 mails and $2 posts"
}
assert_totals_after_run 0 0
touch -d '2 minutes ago' /run/bareplane-zabbix-outage/start
mv /etc/bareplane/agents/notify-ca.crt .
assert_totals_after_run 0 1
assert_stderr "sending by mail.*certificate"
proved "a short outage sends nothing, and an untrusted mail server does not stop the webhook"

mv notify-ca.crt /etc/bareplane/agents
expect 1 touch /var/lib/filler{1..50}
assert_totals_after_run 1 1
assert_stderr "recording the outage"
rm /var/lib/filler*
assert_totals_after_run 1 1
mails mail | cat - posts >"$OUT"
assert_records 'all((.subject | startswith("Problem: Zabbix")) and (.body | contains("127.0.0.1:10051")))'
proved "the mail is retried, and each channel gets one message, also with a full disk"

# A reboot empties /run.
rm -r /run/bareplane-zabbix-outage
printf '#!/bin/sh\ncat >/dev/null\n' >accept && chmod +x accept && mount --bind accept "$BAREPLANE_BIN/zbx-send"
STATUS=0 assert_totals_after_run 2 2
STATUS=0 assert_totals_after_run 2 2
mails mail | cat - posts >"$OUT"
assert_records 'map(select(.subject | startswith("Resolved: Zabbix"))) | length == 2'
proved "the end of the outage is reported once, after a reboot too"
