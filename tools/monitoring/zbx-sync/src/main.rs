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
//! Everything else stays: other entries, SNMP versions and credentials, DNS names, descriptions, proxy,
//! inventory, encryption and IPMI settings. A disabled host stays disabled, and is a finding.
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
//! and any label. A group or tag with `{role}` exists once per role. An empty macro value is
//! refused, since it usually comes from an unset variable; `--macro NAME`, without `=`, sets one.
//!
//! # Secrets
//! A macro with the value `env:NAME` or `file:PATH` is a secret macro. Zabbix does not show its text,
//! so an existing one counts as correct; `--renew-secrets` writes it again.
//!
//! # Exit status
//! 0 everything is in line with the records, or was changed; 1 changes pending (`check`, `plan`), findings,
//! or `undo` refuses; 2 invalid arguments or records, a host that zbx-sync did not create, or access denied;
//! 3 Zabbix does not answer: try again.

mod document;
mod host;
mod reply;
mod request;
mod server;
mod store;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::str::FromStr;

use clap::{Args as Group, Parser};
use cli::{Error, Input, Out, read_secret};
use fault::SecretRef;
use host_records::HostEntry;
use http_options::{Access, Url};
use plan_apply::{DesiredObject, ObjectCommand};
use zabbix::Template;

use crate::document::Interface;
use crate::host::{MANAGED_MACRO, UNLINKED_MACRO};
use crate::server::Server;
use crate::store::Store;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    verb: ObjectCommand<Zabbix>,
}

/// Zabbix, and what hosts have there.
#[derive(Clone, Debug, Group)]
struct Zabbix {
    /// URL of the Zabbix frontend, such as <https://zabbix.lan>
    #[arg(long, value_name = "URL")]
    url: Url,
    /// Host group; can be repeated
    #[arg(long = "group", value_name = "TEXT", default_value = "Bareplane/{cluster}")]
    groups: Vec<Template>,
    /// Existing template to link hosts to; can be repeated
    #[arg(long = "template", value_name = "NAME")]
    templates: Vec<String>,
    /// Host tag; can be repeated
    #[arg(long = "tag", value_name = "NAME=TEXT")]
    tags: Vec<Pair>,
    /// Host macro; its value can come from a variable or a file; can be repeated
    #[arg(long = "macro", value_name = "NAME=TEXT|env:NAME|file:PATH", value_parser = user_macro)]
    macros: Vec<Pair>,
    /// Interfaces of the hosts: `agent`, `snmp`, or `ipmi` at their management controllers
    #[arg(long, visible_alias = "reach", value_name = "HOW", value_delimiter = ',')]
    interfaces: Vec<Interface>,
    /// Write secret macros again, even if they exist
    #[arg(long)]
    renew_secrets: bool,
    /// Delete hosts of these clusters that are missing in the records
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    access: Access,
}

/// `NAME=TEXT`.
#[derive(Clone, Debug)]
struct Pair {
    name: String,
    text: Template,
    secret: Option<SecretRef>,
}

impl FromStr for Pair {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, text) =
            text.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or("use NAME=TEXT")?;
        Ok(Self { name: name.to_owned(), text: text.parse()?, secret: text.parse().ok() })
    }
}

fn user_macro(text: &str) -> Result<Pair, String> {
    if !text.contains('=') && text.starts_with("{$") && text.ends_with('}') {
        return format!("{text}=").parse();
    }
    let pair: Pair = text.parse()?;
    if [MANAGED_MACRO, UNLINKED_MACRO].contains(&pair.name.as_str()) {
        return Err("zbx-sync sets this macro itself".to_owned());
    }
    if text.len() == pair.name.len() + 1 {
        return Err("the value is empty; if that is intended, give the name without `=`".to_owned());
    }
    Ok(pair)
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let site = match &args.verb {
        ObjectCommand::Check(job) | ObjectCommand::Plan(job) | ObjectCommand::Apply { args: job, .. } => {
            Some(job.options())
        }
        ObjectCommand::Undo { .. } => None,
    };
    let is_undoing = site.is_none();
    let open = |options: &Zabbix, look: &cli::RunContext| open(options, look, is_undoing);
    args.verb.run(env!("CARGO_PKG_NAME"), out, open, |input| wanted(input, site))
}

fn open(site: &Zabbix, look: &cli::RunContext, is_undoing: bool) -> cli::Result<Store> {
    let url = site.url.to_string();
    let mut secrets = BTreeMap::new();
    for one in &site.macros {
        let Some(place) = &one.secret else { continue };
        let text = read_secret(place)?;
        if text.is_empty() {
            return Err(Error::invalid(format!("reading the secret {place}"), "it is empty"));
        }
        secrets.insert(one.name.clone(), text);
    }
    let server = Server { api: zabbix_options::connect(&url, &site.access, look.deadline, &look.stop)?, url };
    server.templates(&site.templates.iter().map(String::as_str).collect::<Vec<_>>())?;
    let (is_renewing, is_pruning) = (site.renew_secrets && !is_undoing, site.prune);
    Ok(Store { server, secrets, is_renewing, is_pruning, is_undoing, cache: BTreeMap::new() })
}

fn wanted(input: &Input, site: Option<&Zabbix>) -> cli::Result<Vec<DesiredObject>> {
    let Some(site) = site else { return Ok(Vec::new()) };
    let records = input.records::<HostEntry>()?.collect::<cli::Result<Vec<_>>>()?;
    if records.is_empty() {
        return Err(Error::invalid(format!("reading {input}"), "no hosts"));
    }
    if let Some(name) = document::unknown(site, &records) {
        return Err(Error::invalid("reading arguments", format!("no host has a field or a label `{name}`")));
    }
    let mut hosts = BTreeMap::new();
    for record in &records {
        let host = document::wanted(record, site)
            .map_err(|why| Error::invalid(format!("reading host {}", record.name), why))?;
        if hosts.insert(record.name.clone(), host.to_value()).is_some() {
            return Err(Error::invalid(
                format!("reading {input}"),
                format!("{} is listed twice", record.name),
            ));
        }
    }
    Ok(hosts.into_iter().map(|(name, object)| DesiredObject { name, object: Some(object) }).collect())
}
