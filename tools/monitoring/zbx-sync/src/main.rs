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
use cli::{Answer, Error, Input, Out, read_secret};
use fault::SecretRef;
use http_options::{ConnectionArgs, Url};
use plan_apply::{DesiredObject, ObjectCommand};
use records::HostEntry;
use records::{Rule, Severity};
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
        let Some((identity, source)) = self.psk_identity.as_ref().zip(self.psk.as_ref()) else {
            return Ok(None);
        };
        let psk = Psk::new(identity, &read_secret(source)?);
        psk.map(Some).map_err(|reason| Error::invalid(format!("reading the secret {source}"), reason))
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
        let (name, text) =
            text.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or("use NAME=TEXT")?;
        Ok(Self { name: name.to_owned(), value_template: text.parse()?, secret: text.parse().ok() })
    }
}

fn parse_macro(text: &str) -> Result<Assignment, String> {
    if !text.contains('=') && text.starts_with("{$") && text.ends_with('}') {
        return format!("{text}=").parse();
    }

    let assignment: Assignment = text.parse()?;
    if [MANAGED_MACRO, UNLINKED_MACRO, PSK_MACRO, AUTH_MACRO, PRIVACY_MACRO]
        .contains(&assignment.name.as_str())
    {
        return Err("zbx-sync sets this macro itself".to_owned());
    }
    if text.len() == assignment.name.len() + 1 {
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
    let sync_options = match command {
        ObjectCommand::Check(job) | ObjectCommand::Plan(job) | ObjectCommand::Apply { args: job, .. } => {
            Some(job.options())
        }
        ObjectCommand::Undo { .. } => None,
    };
    let is_undoing = sync_options.is_none();
    let mut imported = Vec::new();

    let mut pending = Vec::new();
    let open = |options: &SyncOptions, cycle: &cli::RunContext| {
        let store = open_store(options, cycle, is_undoing)?;
        if !is_undoing && let Some(file) = &options.import {
            let import = Import::read(file, &store.server)?;
            pending = import.changes(&store.server)?;
            if !pending.is_empty() && matches!(command, ObjectCommand::Apply { .. }) {
                import.apply(&store.server)?;
                imported = std::mem::replace(&mut pending, import.changes(&store.server)?);
            }
        }

        if pending.is_empty() {
            let names = options
                .templates
                .iter()
                .chain(&options.bmc_templates)
                .chain(&options.cluster_template)
                .map(String::as_str);
            store.server.templates(&names.collect::<Vec<_>>())?;
        }
        Ok(store)
    };

    let result = command.run(env!("CARGO_PKG_NAME"), out, open, |input| desired_hosts(input, sync_options));
    for change in &imported {
        out.emit(change)?;
    }
    if matches!(command, ObjectCommand::Plan(_)) {
        for change in &pending {
            out.emit(change)?;
        }
    } else {
        out.emit_findings(pending.iter().map(|change| TEMPLATE_RULE.pass_if(&change.target, false)))?;
    }

    result.map(|answer| if pending.is_empty() { answer } else { Answer::No })
}

fn open_store(options: &SyncOptions, cycle: &cli::RunContext, is_undoing: bool) -> cli::Result<Store> {
    let mut secrets = BTreeMap::new();
    let macro_secrets =
        options.macros.iter().filter_map(|entry| Some((entry.name.as_str(), entry.secret.as_ref()?)));
    for (name, source) in
        macro_secrets.chain(options.snmp_v3.secrets().map(|(name, source)| (name as &str, source)))
    {
        let secret_text = cli::read_required_secret(source)?;
        secrets.insert(name.to_owned(), secret_text);
    }

    let server = Server::open(&options.url, &options.access, cycle)?;
    let is_renewing = options.renew_secrets && !is_undoing;
    let is_pruning = options.prune;

    Ok(Store {
        server,
        secrets,
        psk: options.read_psk()?,
        is_renewing,
        is_pruning,
        is_undoing,
        cache: BTreeMap::new(),
    })
}

fn desired_hosts(input: &Input, options: Option<&SyncOptions>) -> cli::Result<Vec<DesiredObject>> {
    let Some(options) = options else { return Ok(Vec::new()) };
    let records = input.records::<HostEntry>()?.collect::<cli::Result<Vec<_>>>()?;
    if records.is_empty() {
        return Err(Error::invalid(format!("reading {input}"), "no hosts"));
    }
    if options.snmp_v3.details().is_some() && !options.interfaces.contains(&InterfaceType::Snmp) {
        return Err(Error::invalid("reading arguments", "--snmp-user needs `--interfaces snmp`"));
    }

    if let Some(name) = document::find_unknown_placeholder(options, &records) {
        return Err(Error::invalid("reading arguments", format!("no host has a field or a label `{name}`")));
    }

    let mut hosts = BTreeMap::new();
    let psk = options.read_psk()?;
    for record in &records {
        let host = document::desired_host(record, options, psk.as_ref())
            .map_err(|reason| Error::invalid(format!("reading host {}", record.name), reason))?;
        if hosts.insert(record.name.clone(), host.to_value()).is_some() {
            return Err(Error::invalid(
                format!("reading {input}"),
                format!("{} is listed twice", record.name),
            ));
        }
    }

    if let Some(template) = &options.cluster_template {
        for record in &records {
            let host = document::cluster_host(&record.cluster, template, psk.as_ref());
            hosts.insert(records::cluster_host_name(&record.cluster), host.to_value());
        }
    }
    Ok(hosts.into_iter().map(|(name, object)| DesiredObject { name, object: Some(object) }).collect())
}
