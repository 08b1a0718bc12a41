//! Simulated hosts, and Bareplane's commands on them. A command panics if a flow runs it when that is unsafe.

use std::collections::{BTreeMap, BTreeSet};

use platform::Platform;
use serde_json::{Value, json};

use super::{change, finding};

pub(super) const CERTIFICATE_KEY: &str = "the-certificate-key";
const API_MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";
pub(super) const CA: &str = "/etc/kubernetes/pki/ca.crt";
const KEYS: &str = "/etc/kubernetes/pki/encryption.yaml";
const CREDENTIALS: &str = "/var/lib/bareplane/kubeadm/credentials.json";
const RESTORE_PHASES: [&str; 5] = ["", "prepared", "stopped", "started", "finished"];

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Host {
    pub(super) files: BTreeMap<String, String>,
    /// The set-up commands that have been applied.
    pub(super) applied: BTreeSet<String>,
    /// The versions; `None` before the node has joined.
    pub(super) kubelet: Option<String>,
    pub(super) api_server: Option<String>,
    pub(super) settings: String,
    pub(super) renewals: usize,
    /// An index of `RESTORE_PHASES`.
    pub(super) restore_phase: usize,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Cluster {
    pub(super) hosts: BTreeMap<String, Host>,
    /// The settings in the `ConfigMaps`.
    pub(super) settings: String,
    /// The keys with which stored Secrets are encrypted.
    pub(super) secret_keys: BTreeSet<String>,
    /// The API servers' versions at the time of each backup.
    pub(super) backups: Vec<BTreeSet<String>>,
}

/// A command on one host, without the path of its program.
pub(super) struct Call<'a> {
    pub(super) host: &'a str,
    pub(super) words: &'a [&'a str],
    pub(super) stdin: &'a str,
    /// The document as the command has received it.
    pub(super) platform: Option<&'a Platform>,
}

#[derive(Clone, Default)]
pub(super) struct Response {
    pub(super) status: u8,
    pub(super) stdout: String,
    /// Whether the host's etcd member was unavailable meanwhile.
    pub(super) is_disruptive: bool,
}

impl Response {
    pub(super) fn records(status: u8, records: &[Value]) -> Self {
        Self { status, ..Self::text(records.iter().map(|record| format!("{record}\n")).collect::<String>()) }
    }

    pub(super) fn text(stdout: impl Into<String>) -> Self {
        Self { stdout: stdout.into(), ..Self::default() }
    }

    /// Returns status 1 if there are any records.
    fn pending(records: impl IntoIterator<Item = Value>) -> Self {
        let records: Vec<_> = records.into_iter().collect();
        Self::records((!records.is_empty()).into(), &records)
    }
}

/// Returns the value of `--name VALUE` or `--name=VALUE`.
pub(super) fn option<'a>(words: &[&'a str], name: &str) -> Option<&'a str> {
    let attached = words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
    attached.or_else(|| words.windows(2).find(|pair| pair[0] == name).map(|pair| pair[1]))
}

pub(super) fn settings_of(platform: &Platform) -> String {
    json!(platform.cluster.max_pods).to_string()
}

pub(super) fn key_of(platform: &Platform) -> String {
    json!(platform.cluster.encryption).to_string()
}

impl Call<'_> {
    fn is_control_plane(&self) -> bool {
        self.host.starts_with("cp")
    }

    fn platform(&self) -> &Platform {
        self.platform.expect("the command needs the document")
    }

    fn version(&self) -> String {
        self.platform().cluster.kubernetes.clone()
    }

    /// Plans or makes a change, if it is due.
    fn converge(&self, is_due: bool, path: &str, apply: impl FnOnce()) -> Response {
        if !is_due || self.words[1] == "plan" {
            return Response::pending(is_due.then(|| change(self.host, path)));
        }
        apply();
        Response {
            is_disruptive: path == API_MANIFEST && self.is_control_plane(),
            ..Response::records(0, &[change(self.host, path)])
        }
    }
}

impl Host {
    /// Returns the encryption keys. The API server writes with the first.
    pub(super) fn keys(&self) -> Vec<&str> {
        self.files.get(KEYS).into_iter().flat_map(|keys| keys.lines()).collect()
    }
}

impl Cluster {
    pub(super) fn host(&mut self, name: &str) -> &mut Host {
        self.hosts.entry(name.to_owned()).or_default()
    }

    pub(super) fn control_planes(&self) -> impl Iterator<Item = &Host> {
        self.hosts.values().filter(|host| host.api_server.is_some())
    }

    fn api_versions(&self) -> BTreeSet<String> {
        self.control_planes().filter_map(|host| host.api_server.clone()).collect()
    }

    pub(super) fn execute(&mut self, call: &Call) -> Response {
        let host = self.host(call.host);
        match call.words {
            [
                name @ ("hosts-render" | "repo-setup" | "node-prep" | "runtime-config" | "containerd"
                | "programs" | "packages" | "balancer" | "backup-timer"),
                ..,
            ] => {
                assert!(
                    call.words[..2] != ["balancer", "apply"] || host.files.contains_key(CA),
                    "haproxy lacks the CA"
                );
                call.converge(!host.applied.contains(*name), name, || {
                    host.applied.insert((*name).to_owned());
                })
            }
            ["ca", ..] => call.converge(!host.files.contains_key(CA), CA, || {
                host.files.insert(CA.into(), "Y2E=".into());
            }),
            ["version", ..] => {
                let differs = host.kubelet.as_ref().is_some_and(|version| *version != call.version());
                Response::pending(
                    differs.then(|| finding(call.host, "cluster-up", "kubernetes-version", "critical")),
                )
            }
            [tool @ ("kubeadm-init" | "kubeadm-join"), "plan", ..] if host.kubelet.is_some() => {
                let differs = host.settings != settings_of(call.platform());
                Response::pending(differs.then(|| finding(call.host, tool, "kubelet-config", "high")))
            }
            ["kubeadm-init" | "join", ..] | ["kubeadm-join", "plan", ..] => {
                call.converge(true, API_MANIFEST, || self.join(call))
            }
            ["kubeadm-upgrade", "plan" | "apply", ..] => self.upgrade(call),
            ["kubeadm-reconfigure", ..] => self.reconfigure(call),
            ["kubeadm-renew", ..] => {
                call.converge(!call.words.contains(&"--only-expired"), API_MANIFEST, || host.renewals += 1)
            }
            ["kubeadm-restore", ..] => self.restore(call),
            ["etcd-check", "backup", ..] => {
                self.backups.push(self.api_versions());
                Response::default()
            }
            ["cat", .., path] | ["sh", "-c", _, path @ KEYS] => {
                Response::text(host.files.get(*path).cloned().unwrap_or_default())
            }
            ["sh", "-c", _, dir] => {
                *host.files.entry(format!("{dir}/backup")).or_default() += call.stdin;
                Response::default()
            }
            ["vip-status", ..] => Response::records(
                1,
                &[json!({"record": "vip", "vip": "192.0.2.100", "local": false, "holders": []})],
            ),
            ["rm", .., path] => host.files.remove(*path).map(|_| Response::default()).unwrap_or_default(),
            [
                "kubeadm-join" | "kubeadm-upgrade" | "sources" | "cluster-verify" | "cert-expiry"
                | "spread-dns" | "manifest" | "addon" | "kubectl" | "systemctl" | "node-replace" | "reset"
                | "pod-security" | "firewall" | "confirm" | "rollback",
                ..,
            ]
            | ["sh", "-c", _]
            | ["env", _, "version"] => Response::default(),
            words => panic!("no simulation of {words:?}"),
        }
    }

    fn join(&mut self, call: &Call) {
        assert!(self.hosts.values().any(|host| host.applied.contains("balancer")), "the API has no balancer");
        if call.words[0] == "kubeadm-init" {
            assert_eq!(self.control_planes().count(), 0, "a second cluster is created");
            self.settings = settings_of(call.platform());
            let credentials = json!({"token": "the-token", "certificate_key": CERTIFICATE_KEY}).to_string();
            self.host(call.host)
                .files
                .extend([(KEYS.into(), key_of(call.platform())), (CREDENTIALS.into(), credentials)]);
        } else {
            let credentials = &self.host(call.host).files[option(call.words, "--credentials").unwrap()];
            assert!(credentials.contains("the-token"));
            assert_eq!(credentials.contains(CERTIFICATE_KEY), call.is_control_plane());
        }
        let settings = self.settings.clone();
        let host = self.host(call.host);
        assert!(
            ["packages", "node-prep", "runtime-config"].iter().all(|name| host.applied.contains(*name)),
            "it is not prepared"
        );
        assert!(host.kubelet.is_none(), "it joins twice");
        (host.kubelet, host.settings) = (Some(call.version()), settings);
        host.api_server = call.is_control_plane().then(|| call.version());
        self.write_secrets();
    }

    /// Each API server writes a Secret, and all must be able to read all.
    fn write_secrets(&mut self) {
        let written: Vec<_> = self.control_planes().map(|host| host.keys()[0].to_owned()).collect();
        self.secret_keys.extend(written);
        for host in self.control_planes() {
            assert!(
                self.secret_keys.iter().all(|key| host.keys().contains(&key.as_str())),
                "a Secret is unreadable"
            );
        }
    }

    fn upgrade(&mut self, call: &Call) -> Response {
        let (wanted, api_versions) = (call.version(), self.api_versions());
        let has_backup = self.backups.iter().any(|versions| !versions.contains(&wanted));
        let host = self.host(call.host);
        let [is_api_due, is_kubelet_due] = [&host.api_server, &host.kubelet]
            .map(|version| version.as_ref().is_some_and(|version| *version != wanted));
        match option(call.words, "--stop-after") {
            Some("prepare") => Response::default(),
            Some("control-plane") => call.converge(is_api_due, API_MANIFEST, || {
                assert!(has_backup, "the upgrade precedes the backup");
                host.api_server = Some(wanted);
            }),
            Some(_) => call.converge(is_kubelet_due, "/usr/bin/kubelet", || {
                assert!(api_versions.iter().eq([&wanted]), "a kubelet is ahead of an API server");
                host.kubelet = Some(wanted);
            }),
            None => {
                let mut unfinished = finding(call.host, "kubeadm-upgrade", "unfinished-upgrade", "low");
                unfinished["status"] = "warn".into();
                let records = [
                    is_api_due.then(|| change(call.host, API_MANIFEST)),
                    is_kubelet_due.then(|| change(call.host, "/usr/bin/kubelet")),
                    (call.is_control_plane() && is_kubelet_due && !is_api_due).then_some(unfinished),
                ];
                Response::pending(records.into_iter().flatten())
            }
        }
    }

    fn reconfigure(&mut self, call: &Call) -> Response {
        let host = self.host(call.host);
        let mut response = Response::default();
        if call.words[1] == "export-keys" {
            host.files.insert(option(call.words, "--out").unwrap().into(), host.files[KEYS].clone());
        } else if call.words[1] == "rewrite-secrets" {
            self.secret_keys.clear();
        } else if option(call.words, "--only") == Some("cluster") {
            let wanted = settings_of(call.platform());
            response = call.converge(self.settings != wanted, "kubelet-config", || {
                assert!(
                    self.control_planes().all(|host| host.settings == wanted),
                    "no node has tried these settings"
                );
                self.settings = wanted;
            });
        } else if call.words.contains(&"--encryption-config") {
            let is_due = host.files[KEYS] != call.stdin;
            response =
                call.converge(is_due, API_MANIFEST, || _ = host.files.insert(KEYS.into(), call.stdin.into()));
        } else {
            let wanted = settings_of(call.platform());
            response = call.converge(host.settings != wanted, API_MANIFEST, || host.settings = wanted);
            if call.is_control_plane()
                && host.keys() != [key_of(call.platform())]
                && !call.words.contains(&"--ignore-findings")
            {
                response.stdout +=
                    &finding(call.host, "kubeadm-reconfigure", "encryption", "high").to_string();
                response.status = 1;
            }
        }
        self.write_secrets();
        response
    }

    fn restore(&mut self, call: &Call) -> Response {
        let slowest = self.control_planes().map(|host| host.restore_phase).min().unwrap();
        let host = self.host(call.host);
        assert_eq!(host.files[option(call.words, "--from").unwrap()], "the backup");
        if call.words[1] == "status" {
            return Response::records(0, &[json!({"record": "etcd-restore", "is_set_up": true})]);
        }
        let until = option(call.words, "--until").unwrap_or("finished");
        let phase = RESTORE_PHASES.iter().position(|name| *name == until).unwrap();
        call.converge(host.restore_phase < phase, "/var/lib/etcd", || {
            assert!(slowest + 1 >= phase, "a member is {until} before all have finished the previous phase");
            host.restore_phase = phase;
        })
    }
}

/// Returns the keys of the next round, as `kubeadm-reconfigure next-keys` does; `None` if the rotation is finished.
pub(super) fn next_keys(wanted: &str, current: &[String]) -> Option<String> {
    let old = current.iter().flat_map(|keys| keys.lines()).find(|key| *key != wanted)?;
    Some(if !current.iter().all(|keys| keys.contains(wanted)) {
        format!("{old}\n{wanted}")
    } else if current.iter().all(|keys| keys.starts_with(wanted)) {
        wanted.to_owned()
    } else {
        format!("{wanted}\n{old}")
    })
}
