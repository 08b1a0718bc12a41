# shellcheck shell=bash
# A real SMTP server, aiosmtpd, which accepts mail only after STARTTLS.
#
#   need_mail
#   mail_server DIR ADDRESS CERTIFICATE KEY    runs it in the foreground, with its mailbox in DIR
#   mails DIR                                  prints a record for each message, oldest first
#   has_mail DIR REGEX                         whether a subject matches

need_mail() { [ -d /usr/lib/python3/dist-packages/aiosmtpd ] || apt_install python3-aiosmtpd; }

mail_server() { exec /usr/bin/python3 -m aiosmtpd -n -l "$2" --tlscert "$3" --tlskey "$4" -c aiosmtpd.handlers.Mailbox "$1"; }

mails() {
  /usr/bin/python3 - "$1" <<'END'
import email.policy, json, pathlib, sys
for path in sorted(pathlib.Path(sys.argv[1]).glob("new/*"), key=lambda path: path.stat().st_mtime):
    mail = email.message_from_bytes(path.read_bytes(), policy=email.policy.default)
    print(json.dumps({"time": int(path.stat().st_mtime), "to": mail["X-RcptTo"], "subject": mail["Subject"], "body": mail.get_content()}))
END
}

has_mail() { mails "$1" | jq -r .subject | grep -E -- "$2"; }
