//! The Zabbix server of the role `monitor`.
//!
//! The `packages` come first, then the `database`, and last the `services`. So the web interface is never reachable while
//! the database has Zabbix's default password. `upkeep` is the work of a timer.

mod database;
mod packages;
mod services;
pub(crate) mod upkeep;

use std::fs;
use std::path::Path;

use clap::Args as Group;
use cli::{Context, Error};
use cluster_records::zabbix::{DIRECTORY, Secrets};
use files::Attributes;
use records::Action;

use crate::Mode;
use crate::step::{Result, Step, exists, read_file};

#[derive(Group)]
#[group(skip)]
pub(crate) struct Args {
    /// The server's secrets [default: those that this host has]
    #[arg(long, value_name = "FILE")]
    secrets: Option<String>,
    /// Fill a new database from this dump
    #[arg(long, value_name = "FILE")]
    dump: Option<String>,
    /// Let the server trust these CAs for mail, instead of the system's
    #[arg(long, value_name = "FILE")]
    mail_ca: Option<String>,
}

pub(crate) fn run(step: &mut Step, args: &Args) -> Result {
    let is_server = is_server(step)?;
    if is_server {
        check_host(step)?;
    }
    if step.mode == Mode::Check {
        return Ok(());
    }

    let _lock = step.lock()?;
    let secrets = read_secrets(args.secrets.as_deref().unwrap_or(Secrets::PATH))?;
    let text = serde_json::to_string(&secrets).invalid("printing the secrets")?;
    ensure_file(step, Secrets::PATH, &text, 0o600)?;
    if !is_server {
        return Ok(());
    }

    packages::install(step)?;
    database::ensure(step, &secrets, args.dump.as_deref())?;
    services::ensure(step, &secrets, &args.mail_ca.as_deref().map_or_default(read_file))
}

fn is_server(step: &Step) -> cli::Result<bool> {
    Ok(step.required_platform()?.monitor().is_some_and(|host| host.name == step.host))
}

/// Refuses a server that Bareplane did not install. An apply creates [`DIRECTORY`] before it installs anything.
fn check_host(step: &Step) -> Result {
    if !step.has("apt-get") {
        let why = "the role monitor needs Debian's packages";
        return Err(step.finding("monitor-system", why, "install Debian 12 or 13 on this host").into());
    }

    let is_in_use =
        step.has("zabbix_server") || step.unit("is-active", "nginx") || step.unit("is-active", "apache2");
    if is_in_use && !exists(DIRECTORY) {
        let why = "this host has a Zabbix or a web server already";
        let fix = "take an empty host; or remove the role, and name your Zabbix in endpoints.zabbix";
        return Err(step.finding("monitor-in-use", why, fix).into());
    }
    Ok(())
}

fn read_secrets(path: &str) -> cli::Result<Secrets> {
    let context = format!("reading {path}");
    let content = files::read_versioned(path.as_ref(), Secrets::VERSION).context("reading")?;
    let secrets: Secrets = serde_json::from_slice(&content).invalid(&context)?;
    if secrets.is_valid() { Ok(secrets) } else { Err(Error::invalid(context, "it is damaged")) }
}

/// Gives a file this content. The change is printed without it, since it may be a secret.
fn ensure_file(step: &mut Step, path: &str, content: &str, mode: u32) -> Result {
    if exists(path) && read_file(path) == content {
        return Ok(());
    }

    let action = if exists(path) { Action::Update } else { Action::Create };
    step.change(path, action, |_| {
        let context = format!("writing {path}");
        fs::create_dir_all(Path::new(path).parent().unwrap_or(Path::new("/"))).context(&context)?;
        Ok(files::replace(path.as_ref(), content.as_bytes(), &Attributes::mode(mode)).context(context)?)
    })
}
