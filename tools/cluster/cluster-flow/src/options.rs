//! The command lines of the flows, and the shell variables that follow from them.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};

use cli::Error;
use nix::unistd::{AccessFlags, access};
use platform::Platform;
use serde::{Deserialize, Serialize};

use crate::run::{HOST_DIR, HOST_DOCUMENT};

/// The options of all flows. Those that end with `=` take a value.
const COMMON_OPTIONS: &str =
    "plan platform= ssh-config= become accept-new commands= select= max-unavailable= allow-downtime format=";
const OWN_OPTIONS: [(&str, &str); 8] = [
    ("cluster-backup", "out="),
    ("cluster-bundle", "out= since="),
    ("cluster-kubeconfig", "user= out= group= valid-for= role= namespace= force"),
    ("cluster-reboot", "upgrade= if-needed force drain-timeout="),
    ("cluster-renew", "within="),
    ("cluster-reset", "destroy= force"),
    ("cluster-restore", "from= etcdutl= force"),
    (
        "cluster-up",
        "part= key= docker-key= mirror= docker-mirror= calico= extra= skip-checks= kubeconfig-out= force drain-timeout=",
    ),
];
const MINUTES_PER_DAY: u64 = 24 * 60;
const MAX_VALIDITY_DAYS: u64 = 30;

/// The values of shell variables, each an array.
pub(crate) type Variables = Vec<(&'static str, Vec<String>)>;

/// A flow's command line. An option replaces its key of the document.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Options {
    pub(crate) flow: String,
    pub(crate) is_plan: bool,
    pub(crate) file: PathBuf,
    /// The values of each option, by its name. A flag has an empty one.
    values: BTreeMap<String, Vec<String>>,
    /// The arguments after `--`.
    pub(crate) trailing: Vec<String>,
}

impl Options {
    /// Parses a command line. `default_document` is used if it names none.
    pub(crate) fn parse(flow: &str, words: &[String], default_document: Option<String>) -> cli::Result<Self> {
        let mut options = Self { flow: flow.to_owned(), ..Self::default() };
        let own = OWN_OPTIONS.iter().find(|(name, _)| *name == flow);
        let own = own.ok_or_else(|| Error::invalid("reading arguments", format!("no such flow: {flow}")))?.1;
        let is_known =
            |name: &str| COMMON_OPTIONS.split(' ').chain(own.split(' ')).any(|known| known == name);
        let (mut words, mut operands) = (words.iter(), Vec::new());
        while let Some(word) = words.next() {
            let option = word.strip_prefix("--").unwrap_or_default();
            let (name, attached) =
                option.split_once('=').map_or((option, None), |(name, value)| (name, Some(value)));
            if word == "--" {
                options.trailing.extend(words.by_ref().cloned());
            } else if !word.starts_with('-') {
                operands.push(word.clone());
            } else if is_known(&format!("{name}=")) {
                let value =
                    attached.or_else(|| words.next().map(String::as_str)).filter(|value| !value.is_empty());
                let value = value.ok_or_else(|| options.usage_error(format!("--{name} takes a value")))?;
                options.add(name, value);
            } else if is_known(option) {
                options.add(name, "");
            } else {
                return Err(options.usage_error(format!("no such option: {word}")));
            }
        }
        options.is_plan = options.has("plan");
        // A file named like a verb is the document, unless another is given.
        if let Some(verb) = operands.first().filter(|first| ["plan", "apply"].contains(&first.as_str()))
            && (operands.len() > 1 || options.has("platform") || !Path::new(verb).is_file())
        {
            options.is_plan |= operands.remove(0) == "plan";
        }
        options.file = match (&[options.all("platform"), &operands[..]].concat()[..], default_document) {
            ([file], _) => file.into(),
            ([], Some(file)) => file.into(),
            ([], None) => return Err(options.usage_error(format!("{flow} takes a platform document"))),
            ([_, extra, ..], _) => return Err(options.usage_error(format!("one argument too many: {extra}"))),
        };
        options.expect("format", "text or json", |format| ["text", "json"].contains(&format))?;
        options.expect("max-unavailable", "a number or a percentage", |value| {
            let (number, max) = value.strip_suffix('%').map_or((value, u64::MAX), |number| (number, 100));
            positive(number).is_some_and(|number| number <= max)
        })?;
        Ok(options)
    }

    pub(crate) fn add(&mut self, name: &str, value: &str) {
        self.values.entry(name.to_owned()).or_default().push(value.to_owned());
    }

    pub(crate) fn all(&self, name: &str) -> &[String] {
        self.values.get(name).map_or(&[], Vec::as_slice)
    }

    /// Returns the last value of an option.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.all(name).last().map(String::as_str)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    pub(crate) fn is_text(&self) -> bool {
        self.get("format") == Some("text")
    }

    /// Returns the file of `--kubeconfig-out`. A link is followed, not replaced.
    pub(crate) fn kubeconfig_out(&self) -> Option<PathBuf> {
        let path = self.get("kubeconfig-out")?;
        fs::canonicalize(path).or_else(|_| std::path::absolute(path)).ok()
    }

    /// Takes the options that were not given from the document.
    pub(crate) fn fill_in(&mut self, platform: &Platform) {
        let cluster = &platform.cluster;
        let skipped = Some(cluster.skip_checks.join(",")).filter(|list| !list.is_empty());
        let keys = [
            ("commands", platform.defaults.commands.as_slice()),
            ("extra", &cluster.kubeadm.extra[..]),
            ("skip-checks", skipped.as_slice()),
        ];
        for (name, values) in keys.into_iter().filter(|(_, values)| !values.is_empty()) {
            self.values.entry(name.to_owned()).or_insert_with(|| values.to_vec());
        }
        if self.trailing.is_empty() && self.flow == "cluster-up" {
            self.trailing.clone_from(&cluster.kubeadm.args);
        }
    }

    /// Returns those of these options that were given, for another command.
    pub(crate) fn forward(&self, names: &[&str]) -> Vec<String> {
        let word = |name: &&str| match self.get(name)? {
            "" => Some(format!("--{name}")),
            value => Some(format!("--{name}={value}")),
        };
        names.iter().filter_map(word).collect()
    }

    /// Returns the arguments for kubeadm, after `--`.
    pub(crate) fn kubeadm_args(&self) -> Vec<String> {
        self.trailing
            .first()
            .map(|_| "--".to_owned())
            .into_iter()
            .chain(self.trailing.iter().cloned())
            .collect()
    }

    /// Returns the arguments that give a kubeadm-* command its host and documents.
    pub(crate) fn node_args(&self) -> Vec<String> {
        let extra =
            (0..self.all("extra").len()).map(|index| format!("--extra={HOST_DIR}/kubeadm-{index}.yaml"));
        words(&["--host", "{name}"]).into_iter().chain(extra).chain([HOST_DOCUMENT.into()]).collect()
    }

    fn usage_error(&self, reason: impl Display) -> Error {
        Error::invalid("", format!("{reason} (`{} --help`)", self.flow))
    }

    fn expect(&self, name: &str, expected: &str, is_valid: impl Fn(&str) -> bool) -> cli::Result<()> {
        let invalid = self.all(name).iter().find(|value| !is_valid(value));
        invalid
            .map_or(Ok(()), |value| Err(self.usage_error(format!("--{name} takes {expected}, not {value}"))))
    }

    fn require(&self, name: &str) -> cli::Result<&str> {
        self.get(name).ok_or_else(|| self.usage_error(format!("--{name} is required")))
    }

    fn scalar(&self, name: &str, default: &str) -> Vec<String> {
        words(&[self.get(name).unwrap_or(default)])
    }

    /// Checks the flow's own options, and returns the constants of its script.
    pub(crate) fn variables(&self, platform: &Platform) -> cli::Result<Variables> {
        let installed = self.get("commands").unwrap_or("/usr/local/bin");
        let temporary = self.get("commands").map_or_else(|| format!("{HOST_DIR}/bin"), str::to_owned);
        let backup = platform.cluster.backup.clone().unwrap_or_default();
        let timer = words(&[&backup.schedule, installed, &backup.dir, &backup.keep.to_string()]);
        // ssh-fan would fill in what looks like a placeholder.
        let escape = |text: &String| text.replace('{', "{{");
        let socket = platform.load_balancing.as_ref().map(|settings| settings.stats_socket.as_str());
        let drain_options: &[&str] = if self.flow == "cluster-up" || self.flow == "cluster-reboot" {
            &["force", "drain-timeout"]
        } else {
            &[]
        };
        let mut variables = vec![
            ("VERB", words(&[if self.is_plan { "plan" } else { "apply" }])),
            ("PLATFORM", words(&[&self.file.to_string_lossy()])),
            ("CLUSTER", words(&[&platform.cluster.name])),
            ("KUBERNETES", words(&[&platform.cluster.kubernetes])),
            ("FORMAT", self.scalar("format", "")),
            ("SELECT", self.scalar("select", "")),
            ("COMMANDS", self.scalar("commands", "")),
            ("BIN", words(&[if self.is_plan { temporary.as_str() } else { installed }])),
            ("INSTALLED_BIN", words(&[installed])),
            ("TEMPORARY_BIN", words(&[&temporary])),
            ("SSH_OPTIONS", self.forward(&["ssh-config", "become", "accept-new"])),
            ("ROLL_OPTIONS", [self.forward(&["max-unavailable"]), self.forward(drain_options)].concat()),
            ("ALLOW_DOWNTIME", self.forward(&["allow-downtime"])),
            ("NODE_ARGS", self.node_args()),
            ("KUBEADM_ARGS", self.kubeadm_args()),
            ("BACKUP_DIR", vec![escape(&backup.dir)]),
            ("BACKUP_TIMER_ARGS", timer.iter().map(escape).collect()),
            ("STATS_SOCKET", words(&[socket.unwrap_or_default()])),
            ("FORCE", self.forward(&["force"])),
        ];
        variables.extend(self.own_variables(&platform.cluster.name)?);
        Ok(variables)
    }

    fn own_variables(&self, cluster: &str) -> cli::Result<Variables> {
        Ok(match self.flow.as_str() {
            "cluster-backup" => {
                let out = self.get("out").unwrap_or(".");
                let is_directory = out.ends_with('/') || Path::new(out).is_dir();
                let file = if is_directory { Path::new(out).join("BACKUP.tar") } else { out.into() };
                let directory = check_writable(&file)?;
                vec![("OUT", words(&[out])), ("OUT_DIR", words(&[&directory.to_string_lossy()]))]
            }
            "cluster-bundle" => {
                self.expect("since", "a time such as 90m, 24h or 7d", |time| minutes(time).is_some())?;
                check_writable(Path::new(self.require("out")?))?;
                vec![("OUT", self.scalar("out", "")), ("SINCE", self.scalar("since", "24h"))]
            }
            "cluster-kubeconfig" => self.kubeconfig_variables(cluster)?,
            "cluster-reboot" => {
                self.expect("upgrade", "security or all", |updates| ["security", "all"].contains(&updates))?;
                if !self.trailing.is_empty() {
                    return Err(self.usage_error("cluster-reboot takes nothing after --"));
                }
                vec![("REBOOT_ARGS", self.reboot_args())]
            }
            "cluster-renew" => {
                let compact = |time: &str| time.replace(' ', "");
                self.expect("within", "a time such as 30d", |time| {
                    compact(time).parse::<cli::Duration>().is_ok()
                })?;
                vec![("WITHIN", vec![compact(self.get("within").unwrap_or_default())])]
            }
            "cluster-reset" => match self.get("destroy") {
                _ if self.has("destroy") == self.has("select") => {
                    return Err(self.usage_error("give either --select or --destroy"));
                }
                Some(name) if name != cluster => {
                    return Err(Error::invalid(
                        "",
                        format!("the document describes the cluster {cluster}, not {name}"),
                    ));
                }
                _ => Vec::new(),
            },
            "cluster-restore" => {
                vec![("FROM", words(&[self.require("from")?])), ("ETCDUTL", self.forward(&["etcdutl"]))]
            }
            _ => vec![("KUBECONFIG_OUT", self.scalar("kubeconfig-out", ""))],
        })
    }

    fn kubeconfig_variables(&self, cluster: &str) -> cli::Result<Variables> {
        let invalid = |reason: String| Err(Error::invalid("", reason));
        let (user, out) = (self.require("user")?, self.require("out")?);
        let [role, namespace] = ["role", "namespace"].map(|name| self.get(name).unwrap_or_default());
        if role.is_empty() && !namespace.is_empty() {
            return Err(self.usage_error("--namespace needs --role"));
        }
        let subjects = [&words(&[user])[..], self.all("group")].concat();
        let is_reserved = |name: &&String| {
            name.starts_with("system:") || name.starts_with("kubeadm:") || *name == "kubernetes-admin"
        };
        if let Some(name) = subjects.iter().find(is_reserved) {
            return invalid(format!(
                "{name} is reserved, and its access could not be withdrawn; use --role cluster-admin instead"
            ));
        }
        // kubeadm splits --org at commas, ssh-fan expands braces, and a binding's name cannot hold / or %.
        let is_forbidden = |name: &&str| {
            name.starts_with('-') || name.contains(|c: char| c.is_control() || ",\"{}/%".contains(c))
        };
        if let Some(name) = subjects.iter().map(String::as_str).chain([role, namespace]).find(is_forbidden) {
            return invalid(format!("a name may not start with - or contain any of , \" {{ }} / %: {name}"));
        }
        self.expect("valid-for", "a time such as 90m, 8h or 7d", |time| minutes(time).is_some())?;
        let validity = minutes(self.get("valid-for").unwrap_or("8h")).unwrap_or_default();
        if validity > MAX_VALIDITY_DAYS * MINUTES_PER_DAY {
            return invalid(format!(
                "--valid-for is at most {MAX_VALIDITY_DAYS}d, since a certificate cannot be revoked"
            ));
        }
        check_writable(Path::new(out))?;
        let header = format!("# Issued by cluster-kubeconfig for {user} in the cluster {cluster}.");
        let is_other =
            |text: Vec<u8>| !text.is_empty() && !text.starts_with(format!("{header}\n").as_bytes());
        if !self.has("force") && Path::new(out).is_file() && fs::read(out).map_or(true, is_other) {
            return invalid(format!("{out} holds another kubeconfig; choose another file, or use --force"));
        }
        Ok(vec![
            ("OUT", words(&[out])),
            ("NAME", words(&[user])),
            ("HEADER", vec![header]),
            ("BIND_ARGS", words(&[cluster, user, role, namespace])),
            ("ISSUE_ARGS", [vec![format!("{validity}m")], subjects].concat()),
        ])
    }

    /// Returns the checks and the step of the roll that reboots the hosts.
    pub(crate) fn reboot_args(&self) -> Vec<String> {
        let needs_reboot = "node-prep plan --host {name} --only reboot";
        let upgrade = self.get("upgrade");
        let mut check = upgrade.map_or_else(
            || needs_reboot.to_owned(),
            |updates| format!("node-prep plan --host {{name}} --only packages,reboot --upgrade {updates}"),
        );
        // What the check finds is about to be resolved, so only a plan prints it.
        if !self.is_plan {
            check += if upgrade.is_some() { " --refresh >/dev/null" } else { " >/dev/null" };
        }
        let mut args = match (self.has("if-needed"), self.is_plan && upgrade.is_some()) {
            (true, _) => words(&["--check", &check, "--recheck", "--reboot-check", needs_reboot]),
            // Every host is due. The check only lists the updates.
            (false, true) => {
                words(&["--reboot", "--check", &format!("{check}; status=$?; exit $((status ? status : 1))")])
            }
            (false, false) => words(&["--reboot"]),
        };
        // A reboot empties /run, so the document goes to node-prep on standard input.
        if self.uses_node_prep() {
            args.extend(words(&["--stdin", &self.file.to_string_lossy()]));
        }
        if let Some(updates) = upgrade {
            args.extend(words(&[
                "--",
                "node-prep",
                "apply",
                "--host",
                "{name}",
                "--only",
                "packages",
                "--upgrade",
                updates,
            ]));
        }
        args
    }

    pub(crate) fn uses_node_prep(&self) -> bool {
        self.has("upgrade") || self.has("if-needed")
    }
}

fn words(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

fn positive(text: &str) -> Option<u64> {
    text.parse().ok().filter(|_| !text.starts_with(['0', '+']))
}

/// Parses a number of minutes, hours or days, such as `90m`.
fn minutes(time: &str) -> Option<u64> {
    let mut units = [('m', 1), ('h', 60), ('d', MINUTES_PER_DAY)].into_iter();
    units.find_map(|(unit, factor)| positive(time.strip_suffix(unit)?)?.checked_mul(factor))
}

/// Returns the directory of a file that can be created or replaced.
pub(crate) fn check_writable(path: &Path) -> cli::Result<&Path> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if (path.exists() && !path.is_file())
        || !directory.is_dir()
        || access(directory, AccessFlags::W_OK).is_err()
    {
        return Err(Error::invalid("", format!("cannot write {}", path.display())));
    }
    Ok(directory)
}
