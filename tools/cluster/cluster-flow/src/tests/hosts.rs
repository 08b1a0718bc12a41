//! Simulated hosts, and Bareplane's commands on them. A command panics if a flow runs it when that is unsafe.

use std::collections::{BTreeMap, BTreeSet};

use cluster_records::rotation::{CREDENTIALS_FILE, KEYS_FILE};
use platform::{Platform, SafeDefault};
use serde_json::{Value, json};

use super::{change, finding};

pub(super) const CERTIFICATE_KEY: &str = "the-certificate-key";
const API_MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";
pub(super) const CA: &str = "/etc/kubernetes/pki/ca.crt";
const KEYS: &str = "/etc/kubernetes/pki/encryption.yaml";
const CREDENTIALS: &str = "/var/lib/bareplane/kubeadm/credentials.json";
const POD_SECURITY_FLAG: &str =
    "apiserver--admission-control-config-file=/etc/kubernetes/api-server/pod-security.yaml";
const ROTATION_PHASES: [&str; 7] = ["", "trust", "pods", "sign", "kubelet", "distrust", "objects"];
const RESTORE_PHASES: [&str; 5] = ["", "prepared", "stopped", "started", "finished"];

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Host {
    pub(super) files: BTreeMap<String, String>,
    /// The set-up commands that have been applied.
    pub(super) applied: BTreeSet<String>,
    /// The part of the document that each of them has seen last.
    pub(super) views: BTreeMap<String, Value>,
    /// The addresses and roles with which the node has joined.
    identity: Value,
    /// Where the node reaches the API.
    pub(super) endpoint: String,
    /// The number of a rotation, and an index of `ROTATION_PHASES`.
    pub(super) rotation: (usize, usize),
    /// The versions; `None` before the node has joined.
    pub(super) kubelet: Option<String>,
    pub(super) api_server: Option<String>,
    pub(super) settings: String,
    /// The control plane's flags since its creation, as `host.sh state` prints them.
    pub(super) flags: String,
    pub(super) renewals: usize,
    /// An index of `RESTORE_PHASES`.
    pub(super) restore_phase: usize,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Cluster {
    pub(super) hosts: BTreeMap<String, Host>,
    /// The settings that it has had since its creation, by the name of their flag.
    identity: Value,
    /// The namespace and the manifest or values of each add-on.
    pub(super) addons: BTreeMap<String, (String, String)>,
    /// The add-ons whose claim `data` exists.
    pub(super) claims: BTreeSet<String>,
    /// The number of rotations of the CA that have started.
    pub(super) rotations: usize,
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
    attached.or_else(|| words.array_windows().find(|[word, _]| *word == name).map(|[_, value]| *value))
}

pub(super) fn settings_of(platform: &Platform) -> String {
    let cluster = &platform.cluster;
    let servers = json!([
        cluster.api_server,
        cluster.controller_manager,
        cluster.scheduler,
        cluster.etcd,
        cluster.kubelet
    ]);

    json!([
        cluster.max_pods,
        servers,
        cluster.audit,
        cluster.oidc,
        platform.network.vips,
        platform.network.extra_vips
    ])
    .to_string()
}

fn identity_of(platform: &Platform) -> Value {
    let network = &platform.network;
    json!({"--cluster-name": platform.cluster.name, "--secure-port": network.api_port, "--cluster-cidr": [network.pod_cidr, network.pod_cidr6],
        "--service-cluster-ip-range": [network.service_cidr, network.service_cidr6],
        "--node-cidr-mask-size": [network.node_mask, network.pod_cidr6.map(|_| network.node_mask6)], "clusterDomain": network.dns_domain})
}

/// Returns the endpoints that serve the API; the nodes are to use the first.
fn endpoints_of(platform: &Platform) -> Vec<String> {
    let virtual_ones = platform.all_vips().map(|vip| format!("{vip}:{}", platform.balanced_port()));
    platform.network.api_endpoint.clone().into_iter().chain(virtual_ones).collect()
}

/// Returns what a set-up command reads of the document.
fn view_of(command: &str, platform: &Platform) -> Value {
    let addresses: Vec<_> = platform.hosts.iter().map(|host| json!([host.name, host.ip, host.ip6])).collect();
    match command {
        "hosts-render" => json!([addresses, platform.network]),
        "node-prep" => {
            json!([platform.network, platform.cluster.swap, platform.defaults.selinux, platform.firewall])
        }
        "balancer" => json!([addresses, endpoints_of(platform), platform.load_balancing]),
        "firewall" => json!(platform.firewall),
        "backup-timer" => json!(platform.cluster.backup),
        _ => Value::Null,
    }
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

    fn identity(&self) -> Value {
        let host = self.platform().hosts.iter().find(|host| host.name == self.host).unwrap();
        json!([
            host.ip,
            host.ip6,
            host.has_role(platform::Role::ControlPlane),
            host.has_role(platform::Role::Worker)
        ])
    }

    /// Plans or makes a change, if it is due.
    fn converge(&self, is_due: bool, path: &str, apply: impl FnOnce()) -> Response {
        if !is_due || matches!(self.words, [_, "plan", ..] | [_, "rotate", "plan", ..]) {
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

    /// Only the flow stands between an impossible change and most commands.
    fn assert_possible(&self, call: &Call) {
        if call.words.get(1) != Some(&"apply") || self.identity.is_null() {
            return;
        }

        let Some(platform) = call.platform else {
            return;
        };
        assert_eq!(self.identity, identity_of(platform), "{:?} on {}", call.words, call.host);

        for node in platform
            .hosts
            .iter()
            .filter_map(|host| self.hosts.get(&host.name))
            .filter(|host| host.kubelet.is_some())
        {
            assert!(
                endpoints_of(platform).contains(&node.endpoint),
                "{:?} drops {}",
                call.words,
                node.endpoint
            );
        }
    }

    /// Returns the findings of kubeadm-init or kubeadm-join on a node that has joined.
    fn compare(&self, call: &Call, tool: &str) -> Response {
        let host = &self.hosts[call.host];
        let platform = call.platform();
        let differs = |setting: &str, severity| {
            let mut finding = finding(call.host, tool, "kubelet-config", severity);
            finding["why"] = format!("{setting} has another value").into();
            finding
        };

        let wanted = identity_of(platform);
        let mut findings: Vec<_> = (wanted.as_object().into_iter().flatten())
            .filter(|(flag, value)| call.is_control_plane() && self.identity[flag] != **value)
            .map(|(flag, _)| {
                differs(
                    flag,
                    if flag.contains("mask") || flag == "clusterDomain" { "high" } else { "critical" },
                )
            })
            .collect();

        let has_endpoint = platform
            .network
            .api_endpoint
            .as_ref()
            .map_or_else(|| endpoints_of(platform).contains(&host.endpoint), |own| *own == host.endpoint);
        if host.identity != call.identity() || !has_endpoint {
            findings.push(differs("endpoint", "critical"));
        }

        if host.settings != settings_of(platform) {
            findings.push(differs("maxPods", "high"));
        }
        Response::pending(findings)
    }

    pub(super) fn execute(&mut self, call: &Call) -> Response {
        self.assert_possible(call);
        let host = self.host(call.host);
        match call.words {
            ["firewall", "check"] => Response::default(),
            [
                name @ ("hosts-render" | "repo-setup" | "node-prep" | "runtime-config" | "containerd"
                | "programs" | "packages" | "balancer" | "backup-timer" | "firewall"),
                ..,
            ] => {
                assert!(
                    call.words[..2] != ["balancer", "apply"] || host.files.contains_key(CA),
                    "haproxy lacks the CA"
                );

                let view = call.platform.map_or_default(|platform| view_of(name, platform));
                call.converge(
                    !host.applied.contains(*name) || host.views.get(*name) != Some(&view),
                    name,
                    || {
                        host.views.insert((*name).to_owned(), view.clone());
                        host.applied.insert((*name).to_owned());
                    },
                )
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
                self.compare(call, tool)
            }
            ["kubeadm-init" | "join", ..] | ["kubeadm-join", "plan", ..] => {
                call.converge(true, API_MANIFEST, || self.join(call))
            }
            ["kubeadm-upgrade", "plan" | "apply", ..] => self.upgrade(call),
            ["kubeadm-reconfigure", ..] => self.reconfigure(call),
            ["kubeadm-renew", "new-ca" | "issue" | "rotate", ..] | ["balancer-ca", ..] => self.rotate(call),
            ["addon", "plan" | "apply", "install" | "remove", ..] => self.converge_addon(call),
            ["kubectl", ..] => self.get(call.words),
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
            ["systemd-analyze", ..] => Response::text("From now: 3h left"),
            ["vip-status", ..] => Response::records(
                1,
                &[json!({"record": "vip", "vip": "192.0.2.100", "local": false, "holders": []})],
            ),
            ["rm", .., path] => host.files.remove(*path).map_or_default(|_| Response::default()),
            [
                "kubeadm-join" | "kubeadm-upgrade" | "sources" | "cluster-verify" | "cert-expiry"
                | "spread-dns" | "manifest" | "addon" | "systemctl" | "node-replace" | "reset" | "true"
                | "pod-security" | "confirm" | "rollback" | "node-agents" | "save-access" | "review-access"
                | "stop-balancer" | "backup-store" | "dns",
                ..,
            ]
            | ["sh" | "bash", "-c", _]
            | ["env", _, "version"] => Response::default(),
            words => panic!("no simulation of {words:?}"),
        }
    }

    fn join(&mut self, call: &Call) {
        assert!(self.hosts.values().any(|host| host.applied.contains("balancer")), "the API has no balancer");
        if call.words[0] == "kubeadm-init" {
            assert_eq!(self.control_planes().count(), 0, "a second cluster is created");
            self.settings = settings_of(call.platform());
            self.identity = identity_of(call.platform());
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
        host.kubelet = Some(call.version());

        host.settings = settings;
        host.identity = call.identity();
        host.endpoint = endpoints_of(call.platform()).remove(0);
        host.api_server = if call.is_control_plane() { Some(call.version()) } else { None };
        if call.is_control_plane() && SafeDefault::PodSecurity.is_on(call.platform()) {
            host.flags = POD_SECURITY_FLAG.to_owned();
        }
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
        let wanted = call.version();
        let api_versions = self.api_versions();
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
                // The skew policy counts minor versions.
                assert!(
                    api_versions.iter().all(|version| version[..4] == wanted[..4]),
                    "a kubelet is ahead of an API server"
                );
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
            response = call.converge(host.settings != wanted, API_MANIFEST, || {
                host.settings = wanted;
                host.endpoint = endpoints_of(call.platform()).remove(0);
            });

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

    fn converge_addon(&mut self, call: &Call) -> Response {
        let [action, name, namespace] = [2, 3, 4].map(|index| call.words[index].to_owned());
        let is_its_file = |path: &&String| {
            ["yaml", "values"].iter().any(|kind| path.ends_with(&format!("/addons/{name}.{kind}")))
        };
        let files = &self.hosts[call.host].files;
        let content = files.keys().find(is_its_file).map_or_default(|path| files[path].clone());
        let wanted = if action == "install" { Some((namespace, content)) } else { None };

        call.converge(self.addons.get(&name) != wanted.as_ref(), &name.clone(), || {
            let former = self.addons.remove(&name);
            let Some(wanted) = wanted else {
                self.claims.retain(|addon| {
                    *addon != name
                        || option(call.words, "--delete-data") != Some("persistentvolumeclaim/data")
                });
                return;
            };

            let fixed = |(namespace, content): &(String, String)| {
                (namespace.clone(), item_of(content, "KafkaNodePool")["spec"]["replicas"].clone())
            };
            assert!(
                former.is_none_or(|former| fixed(&former) == fixed(&wanted)),
                "{name} moves, or its quorum changes"
            );
            self.claims.insert(name.clone());
            self.addons.insert(name, wanted);
        })
    }

    fn get(&self, words: &[&str]) -> Response {
        let record = words.iter().find_map(|word| self.addons.get(word.strip_prefix("bareplane-addon-")?));
        let object = match (record, self.addons.get("kafka")) {
            (Some((namespace, _)), _) => json!({"data": {"namespace": namespace}}),
            (_, Some((_, manifest))) if words.contains(&"kafkanodepool") => {
                item_of(manifest, "KafkaNodePool")
            }
            (_, Some((_, manifest))) if words.array_windows().any(|pair| *pair == ["kafka", "main"]) => {
                item_of(manifest, "Kafka")
            }
            _ if words.contains(&"metadata.name=kube-root-ca.crt") => {
                json!({"items": [{"data": {"ca.crt": self.rotations.to_string()}}]})
            }
            _ => return Response::default(),
        };
        Response::records(0, &[object])
    }

    fn rotate(&mut self, call: &Call) -> Response {
        if call.words[1] == "new-ca" && !self.host(call.host).files.contains_key(KEYS_FILE) {
            assert!(
                self.hosts.values().all(|host| !host.files.contains_key(KEYS_FILE)),
                "a second rotation starts"
            );
            self.rotations += 1;
            let keys = json!({"old_ca": "", "old_token_key": "", "ca": self.rotations.to_string(), "token_key": "", "private_ca_key": CERTIFICATE_KEY});
            self.host(call.host).files.insert(KEYS_FILE.into(), keys.to_string());
        }

        if call.words[1] != "new-ca" && call.words[1] != "rotate" {
            return Response::default();
        }

        let Some(name) = option(call.words, "--phase") else {
            return Response::text(self.host(call.host).files.get(KEYS_FILE).cloned().unwrap_or_default());
        };

        let number = self.rotations;
        let phase = ROTATION_PHASES.iter().position(|known| *known == name).unwrap();

        // Workers take no part in `trust` and `sign`.
        let has_passed_previous = |host: &Host| {
            phase == 1
                || (phase == 2 && host.api_server.is_none())
                || host.rotation
                    >= (number, if phase == 4 && host.api_server.is_none() { 2 } else { phase - 1 })
        };
        let may_start = self.hosts.values().filter(|host| host.kubelet.is_some()).all(has_passed_previous);
        let host = self.host(call.host);
        assert!(host.files.contains_key(KEYS_FILE), "{} lacks the keys", call.host);

        let mut response = call.converge(host.rotation < (number, phase), CA, || {
            assert!(may_start, "{name} starts before all nodes have passed the previous phase");
            assert_eq!(host.files.remove(CREDENTIALS_FILE).is_some(), name == "kubelet");
            host.rotation = (number, phase);
        });
        if response.status == 1 && name == "kubelet" {
            response.stdout += &finding(call.host, "kubeadm-renew", "kubelet-locked-out", "high").to_string();
        }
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
    let mut old: Vec<_> = current.iter().flat_map(|keys| keys.lines()).filter(|key| *key != wanted).collect();
    // The first one is written with, so all must have it.
    old.sort_by_key(|key| (!current.iter().all(|keys| keys.contains(key)), *key));
    old.dedup();

    let old = Some(old.join("\n")).filter(|old| !old.is_empty())?;
    Some(if !current.iter().all(|keys| keys.contains(wanted)) {
        format!("{old}\n{wanted}")
    } else if current.iter().all(|keys| keys.starts_with(wanted)) {
        wanted.to_owned()
    } else {
        format!("{wanted}\n{old}")
    })
}

/// Returns the `KafkaNodePool` of a manifest; null if it has none.
fn item_of(manifest: &str, kind: &str) -> Value {
    let list: Value = serde_json::from_str(manifest).unwrap_or_default();
    list["items"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|item| item["kind"] == kind)
        .cloned()
        .unwrap_or_default()
}
