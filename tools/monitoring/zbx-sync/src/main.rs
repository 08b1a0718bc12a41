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
//! Hosts made by zbx-sync have the tag `bareplane` with the name of the cluster. Manual changes to them
//! are reverted; `plan` shows this. A host of the same name without the tag is not changed, and ends
//! the run. `--prune` also deletes hosts of these clusters that are not in the records, with their
//! history.
//!
//! # Placeholders
//! Groups, tags and macros can contain fields of the record: `{name}`, `{cluster}`, `{role}`, `{os}`
//! and any label. A group or tag with `{role}` exists once per role.
//!
//! # Secrets
//! A macro with the value `env:NAME` or `file:PATH` is a secret macro. Zabbix does not show its text,
//! so an existing one counts as correct; `--renew-secrets` writes it again.
//!
//! # Exit status
//! 0 everything is in line with the records, or was changed; 1 changes pending (`check`, `plan`), or a
//! host was changed since (`undo`); 2 invalid arguments or records, a host that zbx-sync did not
//! create, or access denied; 3 Zabbix does not answer: try again.

mod host;
mod store;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::str::FromStr;

use change_options::{Verb, Wanted};
use clap::{Args as Group, Parser};
use cli::{Error, Input, Out, secret};
use fault::Secret;
use host_records::HostEntry;
use http_options::{Access, Url};
use zabbix::Pattern;

use crate::host::Interface;
use crate::store::Store;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    verb: Verb<Zabbix>,
}

/// Zabbix, and what hosts have there.
#[derive(Clone, Debug, Group)]
struct Zabbix {
    /// URL of the Zabbix frontend, such as <https://zabbix.lan>
    #[arg(long, value_name = "URL")]
    url: Url,
    /// Host group; can be repeated
    #[arg(long = "group", value_name = "TEXT", default_value = "Bareplane/{cluster}")]
    groups: Vec<Pattern>,
    /// Existing template to link hosts to; can be repeated
    #[arg(long = "template", value_name = "NAME")]
    templates: Vec<String>,
    /// Host tag; can be repeated
    #[arg(long = "tag", value_name = "NAME=TEXT")]
    tags: Vec<Pair>,
    /// Host macro; its value can come from a variable or a file; can be repeated
    #[arg(long = "macro", value_name = "NAME=TEXT|env:NAME|file:PATH")]
    macros: Vec<Pair>,
    /// Interfaces of the hosts: `agent`, `snmp`, or `ipmi` at their management controllers
    #[arg(long = "reach", value_name = "HOW", value_delimiter = ',')]
    reach: Vec<Interface>,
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
    text: Pattern,
    secret: Option<Secret>,
}

impl FromStr for Pair {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, text) = text.split_once('=').ok_or("use NAME=TEXT")?;
        Ok(Self { name: name.to_owned(), text: text.parse()?, secret: text.parse().ok() })
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let site = match &args.verb {
        Verb::Check(job) | Verb::Plan(job) | Verb::Apply { job, .. } => Some(job.options()),
        Verb::Undo { .. } => None,
    };
    args.verb.run(env!("CARGO_PKG_NAME"), out, open, |input| wanted(input, site))
}

fn open(site: &Zabbix, look: &cli::Look) -> cli::Result<Store> {
    let url = site.url.to_string();
    let secrets = site.macros.iter().filter_map(|one| Some((one.name.clone(), secret(one.secret.as_ref()?))));
    let secrets = secrets.map(|(name, text)| Ok((name, text?))).collect::<cli::Result<BTreeMap<_, _>>>()?;
    let api = zabbix_options::api(&url, &site.access, look.deadline, &look.stop)?;
    let store = Store { api, url, secrets, renew: site.renew_secrets, prune: site.prune };
    store.knows(&site.templates)?;
    Ok(store)
}

fn wanted(input: &Input, site: Option<&Zabbix>) -> cli::Result<Vec<Wanted>> {
    let Some(site) = site else { return Ok(Vec::new()) };
    let records = input.records::<HostEntry>()?.collect::<cli::Result<Vec<_>>>()?;
    if records.is_empty() {
        return Err(Error::invalid(format!("reading {input}"), "no hosts"));
    }
    if let Some(name) = host::unknown(site, &records) {
        return Err(Error::invalid("reading arguments", format!("no host has a field or a label `{name}`")));
    }
    let mut hosts = BTreeMap::new();
    for record in &records {
        if hosts.insert(record.name.clone(), host::wanted(record, site)).is_some() {
            return Err(Error::invalid(
                format!("reading {input}"),
                format!("{} is listed twice", record.name),
            ));
        }
    }
    Ok(hosts.into_iter().map(|(name, object)| Wanted { name, object: Some(object) }).collect())
}
