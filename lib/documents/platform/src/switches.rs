//! The keys that switch a protection on or off.

use yaml::Protection;

const NETWORKS: &str = "[10.1.0.0/16]";

#[rustfmt::skip]
pub(crate) const PROTECTIONS: [Protection; 29] = [
    Protection::by_default("firewall", "{}", "the hosts get no firewall"),
    Protection::new("firewall.open.*.allow", NETWORKS, "the port is open to every network"),
    Protection::new("load_balancing.listeners.*.allow", NETWORKS, "the listener admits every network"),
    Protection::new("hardening", "{}", "the hosts are not hardened"),
    Protection::new("tls", "{cert_file: /etc/bareplane/site.crt, key: file:/etc/bareplane/site.key}", "no add-on gets your certificate"),
    Protection::by_default("cluster.encryption", "{}", "Secrets are stored unencrypted"),
    Protection::by_default("cluster.audit", "{}", "the API server writes no audit log"),
    Protection::by_default("cluster.pod_security", "baseline", "privileged pods are admitted"),
    Protection::by_default("cluster.kubelet_certificates", "verified", "the kubelets' certificates are not verified"),
    Protection::new("cluster.cni.wireguard", "true", "traffic between pods is not encrypted"),
    Protection::new("cluster.oidc.required_claims", "{hd: example.org}", "every token of the issuer for this client is accepted"),
    Protection::new("cluster.node_groups.*.taints", "[dedicated:NoSchedule]", "any pod may run on these nodes"),
    Protection::new("cluster.backup", "{}", "each control plane keeps seven daily backups"),
    Protection::new("cluster.backup.offsite", "{url: /mnt/backups, recipients_file: /etc/bareplane/backup.pub}", "backups stay on the control planes"),
    Protection::by_default("cluster.certificate_renewal", "{}", "no timer renews the certificates"),
    Protection::new("maintenance.check", "{command: /usr/local/bin/check-site}", "a roll does not wait for your check"),
    Protection::new("logins.kafka", "{user: app, password: env:KAFKA_PASSWORD}", "Kafka is used without a login"),
    Protection::new("monitoring", "{psk: env:ZABBIX_PSK}", "the hosts are not monitored"),
    Protection::new("monitoring.notify", "{webhook: env:ALARM_URL}", "no notification of alarms is set up"),
    Protection::new("monitoring.notify.mail", "{server: mail.example.org:587, from: zabbix@example.org, to: [oncall@example.org]}", "no alarm is sent by mail"),
    Protection::new("monitoring.notify.webhook", "env:ALARM_URL", "no alarm is sent to a webhook"),
    Protection::new("logging", "{}", "no logs are collected"),
    Protection::new("logging.audit", "true", "the audit log stays on the control planes"),
    Protection::new("logging.keep", "30d", "logs are never deleted"),
    Protection::new("addons.*.sha256", "CHECKSUM", "the add-on's content is not verified"),
    Protection::new("image_updates.images.*.public_key", "/etc/bareplane/cosign.pub", "unsigned images are deployed"),
    Protection::new("image_updates.images.*.constraint", "\"<2\"", "no range limits the updates"),
    Protection::new("image_updates.images.*.allow", "^v1", "no pattern limits the tags"),
    Protection::new("image_updates.images.*.min_age", "3d", "a new tag is deployed at once"),
];
