//! Installs Zabbix 7.0 and what it runs on.

use cli::Context;
use node::PackageManager;
use node::package_manager::output::newest;
use node::package_manager::{Offer, Package};
use records::Action;

use super::ensure_file;
use crate::packages::{self, parse_version, refreshed_manager};
use crate::step::{Result, Step, read_file};

const VERSION: &str = "7.0";
const ZABBIX: [&str; 2] = ["zabbix-server-pgsql", "zabbix-frontend-php"];
/// Without `php-fpm`, apt would choose Apache for the frontend.
const OTHERS: [&str; 6] = ["postgresql", "nginx", "php-fpm", "php-pgsql", "php-curl", "locales"];
const BACKPORTS_FILE: &str = "/etc/apt/sources.list.d/bareplane-backports.list";
/// The web interface warns on every page unless the system has this locale.
const LOCALE: &str = "en_US.UTF-8 UTF-8";
const LOCALES_FILE: &str = "/etc/locale.gen";

pub(super) fn is_installed(step: &Step, name: &str) -> bool {
    step.read(&["dpkg-query", "--show", "--showformat=${db:Status-Status}", name])
        .is_ok_and(|status| status == "installed")
}

pub(super) fn install(step: &mut Step) -> Result {
    let missing: Vec<_> = OTHERS.into_iter().chain(ZABBIX).filter(|name| !is_installed(step, name)).collect();
    if step.is_apply() && !missing.is_empty() {
        let (manager, offers) = find_zabbix(step)?;
        let package = |name: &&str| match offers.iter().find(|offer| offer.name == *name) {
            Some(offer) => manager.package(offer),
            None => Package::any_version(name),
        };
        packages::install(step, &manager, &missing.iter().map(package).collect::<Vec<_>>())?;
    }

    for name in missing {
        step.report_change(&format!("package {name}"), Action::Create, None)?;
    }
    add_locale(step)
}

/// Returns an offer for each of Zabbix's packages; `None` if one has none in the right version.
fn offers(manager: &PackageManager) -> cli::Result<Option<Vec<Offer>>> {
    let version = parse_version(VERSION)?;
    let all = manager.offers(&ZABBIX).context("listing the packages of Zabbix")?;
    Ok(ZABBIX.iter().map(|name| newest(&all, &[name], Some(&version)).cloned()).collect())
}

/// Debian 12 has Zabbix 7.0 only in its backports. They are taken from the mirror that the host uses.
fn find_zabbix(step: &mut Step) -> Result<(PackageManager, Vec<Offer>)> {
    let manager = refreshed_manager(step)?;
    if let Some(offers) = offers(&manager)? {
        return Ok((manager, offers));
    }

    let filters = ["Created-By: Packages", "Label: Debian", "Codename: bookworm"];
    let mirrors =
        step.read(&[&["apt-get", "indextargets", "--format", "$(REPO_URI)"][..], &filters].concat())?;
    if let Some(mirror) = mirrors.lines().next() {
        ensure_file(step, BACKPORTS_FILE, &format!("deb {mirror} bookworm-backports main\n"), 0o644)?;
        if let Ok(manager) = refreshed_manager(step)
            && let Some(offers) = offers(&manager)?
        {
            return Ok((manager, offers));
        }
        // A source that cannot be read would break every later use of apt.
        crate::reset::remove(step, &[BACKPORTS_FILE])?;
    }

    let why = format!("no repository of this host has Zabbix {VERSION}");
    Err(step.finding("packages", &why, "add bookworm-backports to its mirror, or install Debian 13").into())
}

fn add_locale(step: &mut Step) -> Result {
    if step.read(&["locale", "-a"]).is_ok_and(|names| names.lines().any(|name| name == "en_US.utf8")) {
        return Ok(());
    }

    let listed = read_file(LOCALES_FILE);
    if !listed.lines().any(|line| line == LOCALE) {
        ensure_file(step, LOCALES_FILE, &format!("{}\n{LOCALE}\n", listed.trim_end()), 0o644)?;
    }
    step.change("locale en_US.UTF-8", Action::Create, |step| step.call(&["locale-gen"]))
}
