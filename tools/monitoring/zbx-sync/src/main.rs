//! Keeps Zabbix hosts in line with the platform document.
//!
//! It compares `host` records of inventory(1) with the Zabbix hosts of the same names: groups,
//! templates, interfaces, tags and macros.
//!
//! Without hosts it stops, and changes nothing:
//!
//! ```console
//! $ export ZABBIX=token-of-an-administrator
//! $ zbx-sync plan --url http://127.0.0.1:1 --token env:ZABBIX --tries 1 /dev/null || echo "status $?"
//! zbx-sync: reading /dev/null: no hosts
//! status 2
//! ```
//!
//! `plan` shows what would change, `apply` changes it, `undo` reverts the last apply.
//!
//! To create or update the hosts of the platform:
//!
//! ```sh
//! $ inventory nodes platform.yaml | zbx-sync apply --url https://zabbix.lan --token file:/etc/bareplane/zabbix
//!     --template 'Bareplane machine' --group 'Kubernetes/{role}' --macro '{$BMC_PASSWORD}=file:/etc/bareplane/bmc'
//! ```
//!
//! # Managed hosts
//! Hosts made by zbx-sync have the tag `bareplane` with the name of the cluster. A host of another cluster
//! is not changed, and is a finding. A host of the same name without the tag is not changed, and ends the
//! run; add the tag, without a value, to hand it over.
//!
//! Hosts of these clusters that are not in the records get a warning. `--prune` deletes them with their
//! history, but not hosts that were cloned from them.
//!
//! # Manual changes
//! zbx-sync manages the groups, templates, tags and macros that it has set, and the address and port of its
//! interfaces. It restores them after a manual change, and removes them when the options no longer name
//! them; `plan` shows both. The macro `{$BAREPLANE_MANAGED}` records which they are. On a host of an earlier
//! release, which lacks it, all of these count as managed until the first change.
//!
//! Everything else stays: other entries, DNS names, descriptions, proxy, inventory, IPMI settings, SNMP
//! settings without `--snmp-user`, and encryption without `--psk`. A disabled host stays disabled, and is a finding.
//!
//! The items of an unlinked template stay on the host with their history, and are a finding until you delete
//! them. The macro `{$BAREPLANE_UNLINKED}` names such templates. Host groups are never deleted.
//!
//! # Undo
//! `undo` needs the `--url` of the apply. It keeps what was set by hand since, and does not delete a host
//! that has such settings or items. A pruned host comes back with its settings, but without history, items
//! of its own and passwords; secret macros come back if `undo` gets their `--macro`. Lost secrets are a finding.
//!
//! # Placeholders
//! Groups, tags and macros can contain fields of the record: `{name}`, `{cluster}`, `{role}`, `{os}`
//! and any label. A group or tag with `{role}` exists once per role. An empty macro value gets
//! a warning, since it usually comes from an unset variable; `--macro NAME`, without `=`, gets none. Braces around
//! anything but a name, as in `[a-z]{12}`, are text; write `{{name}}` for the text `{name}`.
//!
//! # Secrets
//! A macro with the value `env:NAME` or `file:PATH` is a secret macro. Zabbix does not show its text,
//! so an existing one counts as correct; `--renew-secrets` writes it again.
//!
//! # Encryption
//! With `--psk`, Zabbix and the hosts accept only connections with this key, also from zbx-send(1). The macro
//! `{$BAREPLANE_PSK}` holds a fingerprint, since Zabbix does not show keys; so a key that is changed by hand is
//! not noticed. When the option is left out again, the hosts return to unencrypted connections.
//! Zabbix 7 allows one key for each identity, so give a new key a new identity.
//!
//! # SNMP
//! An `snmp` interface uses v2c with the macro `{$SNMP_COMMUNITY}`. With `--snmp-user` it uses v3, and the
//! passwords become the secret macros `{$BAREPLANE_SNMP_AUTH}` and `{$BAREPLANE_SNMP_PRIVACY}`. When the option
//! is left out again, the interface returns to v2c.
//!
//! # Templates
//! `--import` creates and updates the file's templates, and deletes nothing in them. `undo` leaves them.
//!
//! # Messages
//! `notify apply --platform FILE` creates an action, a user without access to the frontend, its group and its media
//! types, all named `Bareplane CLUSTER (zbx-sync)`. It needs a super administrator. The action sends the start and the
//! end of each problem of the group `Bareplane/CLUSTER` from the severity warning, except the Linux template's notices
//! that a host has restarted, is away or has new packages. Each route, and the heartbeat, has such objects of its own,
//! whose names start alike; with routes or `repeat`, each level has its own action, and another one resends to Alertmanager.
//! Those that the document no longer needs are deleted. It changes no others, and has no undo. Disable none of them: for a
//! pause, use `silence`.
//!
//! Zabbix sends a problem only when it opens. So `apply` closes each unacknowledged one that a recipient has not got, and its
//! trigger opens it again with the next value. Those who had got it see it end, with a note, and begin again. `apply` first
//! waits until the server has loaded the actions: 20 seconds, or 70 with Zabbix 6.0. A problem whose trigger would not
//! open it again, or forbids closing it, is a warning instead.
//!
//! Without `notify`, `check`, `plan` and `apply` fail unless an enabled action for the group runs a command, or reaches a user with
//! enabled media. An action's other conditions and the users' permissions are not judged. `notify test` raises a problem on
//! the host `cluster NAME` through the server's port for values, waits for its messages, and ends it.
//! `notify mail-server` prints the server that takes the mail: the document's, or else the recipients' mail exchanger.
//!
//! # Silences
//! `silence` holds back the messages about one object, from the next full minute on. Its problems stay visible in Zabbix, and
//! those that are still open at its end are sent then. It prints all silences, as `notify check` and `bareplane status` do.
//! A problem that stands for workloads of several namespaces is not silenced with one of them.
//!
//! ```sh
//! zbx-sync silence shop/deployment/api --for 2h --reason 'migrating its database' --platform platform.yaml
//! zbx-sync silence shop/deployment/api --end --platform platform.yaml
//! ```
//!
//! # Exit status
//! 0 everything is in line with the records, or was changed; 1 changes pending (`check`, `plan`), findings,
//! or `undo` refuses; 2 invalid arguments or records, a host that zbx-sync did not create, or access denied;
//! 3 Zabbix does not answer: try again.

// `document` builds the desired `Host` from each record and the options. `Store` gives the plan/apply engine
// access to Zabbix's hosts: it reads them through `Server` and `reply`, merges in the managed entries
// (`host`), and writes them with `request`.
mod document;
mod entry;
mod host;
mod import;
mod notify;
mod psk;
mod reply;
mod request;
mod server;
mod snmp_v3;
mod store;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::str::FromStr;

use clap::{Args as Group, Parser};
use cli::{Answer, Error, Input, Out, RunContext, read_secret};
use fault::SecretRef;
use http_options::{ConnectionArgs, Url};
use plan_apply::{DesiredObject, ObjectCommand};
use records::{Change, HostEntry, Rule, Severity};
use zabbix::Template;

use crate::document::InterfaceType;
use crate::host::{MANAGED_MACRO, UNLINKED_MACRO};
use crate::import::Import;
use crate::psk::{PSK_MACRO, Psk};
use crate::server::Server;
use crate::snmp_v3::{AUTH_MACRO, PRIVACY_MACRO, SnmpV3Args};
use crate::store::Store;

const TEMPLATE_RULE: Rule = Rule::new(
    env!("CARGO_PKG_NAME"),
    "template",
    Severity::High,
    "the template in Zabbix differs from --import",
);

/// The macros that zbx-sync sets itself.
const RESERVED_MACROS: [&str; 5] = [MANAGED_MACRO, UNLINKED_MACRO, PSK_MACRO, AUTH_MACRO, PRIVACY_MACRO];

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    #[command(flatten)]
    Hosts(Box<ObjectCommand<SyncOptions>>),
    /// Set up, check or test the messages of `monitoring.notify`
    Notify(Box<notify::NotifyArgs>),
    /// Send no messages about an object for a time
    Silence(Box<notify::silence::SilenceArgs>),
}

/// Options for the Zabbix API and for the desired hosts.
#[derive(Clone, Debug, Group)]
struct SyncOptions {
    /// URL of the Zabbix frontend, such as <https://zabbix.lan>
    #[arg(long, value_name = "URL")]
    url: Url,
    /// Host group; can be repeated
    #[arg(long = "group", value_name = "TEXT", default_value = "Bareplane/{cluster}")]
    groups: Vec<Template>,
    /// Existing template to link hosts to; can be repeated
    #[arg(long = "template", value_name = "NAME")]
    templates: Vec<String>,
    /// Existing template to link only the hosts with a BMC to; can be repeated
    #[arg(long = "bmc-template", value_name = "NAME")]
    bmc_templates: Vec<String>,
    /// Add the host `cluster NAME` for each cluster, linked to this template alone
    #[arg(long, value_name = "NAME")]
    cluster_template: Option<String>,
    /// Host tag; can be repeated
    #[arg(long = "tag", value_name = "NAME=TEXT")]
    tags: Vec<Assignment>,
    /// Host macro; its value can come from a variable or a file; can be repeated
    #[arg(long = "macro", value_name = "NAME=TEXT|env:NAME|file:PATH", value_parser = parse_macro)]
    macros: Vec<Assignment>,
    /// Interfaces of the hosts: `agent`, `snmp`, or `ipmi` at their management controllers
    #[arg(long, value_name = "TYPE", value_delimiter = ',')]
    interfaces: Vec<InterfaceType>,
    #[command(flatten)]
    snmp_v3: SnmpV3Args,
    /// Import the templates of this file first, such as the output of `zbx-lld --template`
    #[arg(long, value_name = "FILE")]
    import: Option<Input>,
    /// Connect to and from the hosts with a pre-shared key only: its identity
    #[arg(long, value_name = "NAME", requires = "psk")]
    psk_identity: Option<String>,
    /// Pre-shared key in hexadecimal, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH", requires = "psk_identity")]
    psk: Option<SecretRef>,
    /// Write secret macros again, even if they exist
    #[arg(long)]
    renew_secrets: bool,
    /// Delete hosts of these clusters that are missing in the records
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    access: ConnectionArgs,
}

impl SyncOptions {
    fn read_psk(&self) -> cli::Result<Option<Psk>> {
        let (Some(identity), Some(source)) = (&self.psk_identity, &self.psk) else { return Ok(None) };
        let key = read_secret(source)?;
        let psk = Psk::new(identity, &key)
            .map_err(|reason| Error::invalid(format!("reading the secret {source}"), reason))?;
        Ok(Some(psk))
    }

    /// Reads the text of each secret macro, by the macro's name.
    fn read_secret_macros(&self) -> cli::Result<BTreeMap<String, String>> {
        let mut secrets = BTreeMap::new();
        for assignment in &self.macros {
            if let Some(source) = &assignment.secret {
                let text = cli::read_required_secret(source)?;
                secrets.insert(assignment.name.clone(), text);
            }
        }

        for (name, source) in self.snmp_v3.secrets() {
            let text = cli::read_required_secret(source)?;
            secrets.insert(name.to_owned(), text);
        }
        Ok(secrets)
    }

    /// Returns the names of all templates that hosts are linked to.
    fn template_names(&self) -> Vec<&str> {
        let names = self.templates.iter().chain(&self.bmc_templates).chain(&self.cluster_template);
        names.map(String::as_str).collect()
    }

    /// Fails if the options contradict each other, or name a field that no record has.
    fn validate(&self, records: &[HostEntry]) -> cli::Result<()> {
        let uses_snmp_v3 = self.snmp_v3.details().is_some();
        if uses_snmp_v3 && !self.interfaces.contains(&InterfaceType::Snmp) {
            return Err(Error::invalid("reading arguments", "--snmp-user needs `--interfaces snmp`"));
        }

        if let Some(name) = document::find_unknown_placeholder(self, records) {
            let reason = format!("no host has a field or a label `{name}`");
            return Err(Error::invalid("reading arguments", reason));
        }
        Ok(())
    }
}

/// A tag or macro given as `NAME=TEXT`. `secret` is set if the text is `env:NAME` or `file:PATH`.
#[derive(Clone, Debug)]
struct Assignment {
    name: String,
    value_template: Template,
    secret: Option<SecretRef>,
}

impl FromStr for Assignment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            None | Some(("", _)) => Err("use NAME=TEXT".to_owned()),
            Some((name, value)) => {
                Ok(Self { name: name.to_owned(), value_template: value.parse()?, secret: value.parse().ok() })
            }
        }
    }
}

fn parse_macro(text: &str) -> Result<Assignment, String> {
    // A name alone is the way to request an empty value, so it gets no warning.
    let is_name_alone = !text.contains('=') && text.starts_with("{$") && text.ends_with('}');
    let assignment: Assignment = if is_name_alone { format!("{text}=").parse()? } else { text.parse()? };
    if RESERVED_MACROS.contains(&assignment.name.as_str()) {
        return Err("zbx-sync sets this macro itself".to_owned());
    }

    let has_empty_value = text.strip_prefix(&assignment.name) == Some("=");
    if has_empty_value {
        let message = format!("the value of {} is empty: is a variable unset?", assignment.name);
        cli::warn_with_hint(message, "if you mean it, give --macro the name without `=`");
    }
    Ok(assignment)
}

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::ZabbixApi, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Hosts(command) => sync_hosts(command, out),
        Command::Notify(options) => notify::run(options, out),
        Command::Silence(options) => notify::silence::run(options, out),
    }
}

fn sync_hosts(command: &ObjectCommand<SyncOptions>, out: &mut Out) -> cli::Result {
    let job_options = match command {
        ObjectCommand::Check(job) | ObjectCommand::Plan(job) | ObjectCommand::Apply { args: job, .. } => {
            Some(job.options())
        }
        ObjectCommand::Undo { .. } => None,
    };

    let mut templates = TemplateChanges::default();
    let result = command.run(
        env!("CARGO_PKG_NAME"),
        out,
        |options, context| connect(command, options, context, &mut templates),
        |input| match job_options {
            Some(options) => desired_hosts(input, options),
            None => Ok(Vec::new()),
        },
    );

    // An import is reported even if the hosts have failed after it.
    templates.report(command, out)?;
    let answer = result?;
    if templates.pending.is_empty() { Ok(answer) } else { Ok(Answer::No) }
}

/// Connects to Zabbix, and deals with the templates, which must exist before hosts are linked to them.
fn connect(
    command: &ObjectCommand<SyncOptions>,
    options: &SyncOptions,
    context: &RunContext,
    templates: &mut TemplateChanges,
) -> cli::Result<Store> {
    let is_undoing = matches!(command, ObjectCommand::Undo { .. });
    let store = open_store(options, context, is_undoing)?;

    if !is_undoing && let Some(file) = &options.import {
        let import = Import::read(file, &store.server)?;
        templates.pending = import.changes(&store.server)?;

        let is_applying = matches!(command, ObjectCommand::Apply { .. });
        if is_applying && !templates.pending.is_empty() {
            import.apply(&store.server)?;
            let remaining = import.changes(&store.server)?;
            templates.imported = std::mem::replace(&mut templates.pending, remaining);
        }
    }

    // A missing template is an error, unless a pending import may still create it.
    if templates.pending.is_empty() {
        store.server.templates(&options.template_names())?;
    }
    Ok(store)
}

/// The differences between the templates of `--import` and those in Zabbix.
#[derive(Default)]
struct TemplateChanges {
    /// The changes that this run has made.
    imported: Vec<Change>,
    /// The changes that remain.
    pending: Vec<Change>,
}

impl TemplateChanges {
    /// Prints the changes. Except in a plan, a pending one is a finding.
    fn report(&self, command: &ObjectCommand<SyncOptions>, out: &mut Out) -> cli::Result<()> {
        for change in &self.imported {
            out.emit(change)?;
        }

        if matches!(command, ObjectCommand::Plan(_)) {
            for change in &self.pending {
                out.emit(change)?;
            }
        } else {
            let findings = self.pending.iter().map(|change| TEMPLATE_RULE.pass_if(&change.target, false));
            out.emit_findings(findings)?;
        }
        Ok(())
    }
}

fn open_store(options: &SyncOptions, context: &RunContext, is_undoing: bool) -> cli::Result<Store> {
    let secrets = options.read_secret_macros()?;
    let server = Server::open(&options.url, &options.access, context)?;
    let psk = options.read_psk()?;

    Ok(Store {
        server,
        secrets,
        psk,
        is_renewing: options.renew_secrets && !is_undoing,
        is_pruning: options.prune,
        is_undoing,
        cache: BTreeMap::new(),
    })
}

/// Reads the records, and returns the hosts that Zabbix should have, sorted by name.
fn desired_hosts(input: &Input, options: &SyncOptions) -> cli::Result<Vec<DesiredObject>> {
    let records = input.records::<HostEntry>()?.collect::<cli::Result<Vec<_>>>()?;
    if records.is_empty() {
        return Err(Error::invalid(format!("reading {input}"), "no hosts"));
    }
    options.validate(&records)?;
    let psk = options.read_psk()?;

    let mut hosts = BTreeMap::new();
    for record in &records {
        let name = &record.name;
        let host = document::desired_host(record, options, psk.as_ref())
            .map_err(|reason| Error::invalid(format!("reading host {name}"), reason))?;
        if hosts.contains_key(name) {
            return Err(Error::invalid(format!("reading {input}"), format!("{name} is listed twice")));
        }
        hosts.insert(name.clone(), host.to_value());
    }

    if let Some(template) = &options.cluster_template {
        for record in &records {
            let host = document::cluster_host(&record.cluster, template, psk.as_ref());
            hosts.insert(records::cluster_host_name(&record.cluster), host.to_value());
        }
    }

    Ok(hosts.into_iter().map(|(name, object)| DesiredObject { name, object: Some(object) }).collect())
}
