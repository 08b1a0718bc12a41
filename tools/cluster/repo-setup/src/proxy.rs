//! Gives apt and dnf the document's proxy, and takes it away when the document has none.

use conf::dnf::RepoFile;
use file_transaction::{DesiredEntry, InspectionReport};
use node::Machine;
use node::package_manager::sources::APT_PROXY_FILE;

pub(crate) const CHECK: &str = "proxy";
pub(crate) const REASON: &str = "the package manager's proxy is not the document's";
const MARKER: &str = "Managed by repo-setup(1): see network.proxy in bareplane-platform(5).";

/// Returns apt's settings for a proxy that these hosts bypass.
pub(crate) fn apt_settings(url: &str, direct_hosts: impl IntoIterator<Item = String>) -> String {
    let exceptions = direct_hosts.into_iter().map(|host| (format!("::{host}"), "DIRECT"));
    let settings = [(String::new(), url)].into_iter().chain(exceptions).flat_map(|(host, value)| {
        ["http", "https"].map(|scheme| format!("Acquire::{scheme}::Proxy{host} \"{value}\";\n"))
    });
    format!("// {MARKER}\n{}", settings.collect::<String>())
}

pub(crate) fn check_apt(
    machine: &Machine,
    settings: Option<String>,
    report: &mut InspectionReport,
) -> node::Result<()> {
    if machine.read_text(APT_PROXY_FILE)? != settings {
        report.fail_fixable(CHECK, REASON).file(APT_PROXY_FILE);
        let absent = || DesiredEntry::absent(APT_PROXY_FILE);
        report
            .desired_entries
            .push(settings.map_or_else(absent, |text| machine.with_content(APT_PROXY_FILE, text)));
    }
    Ok(())
}

/// Returns a dnf file with a marked `proxy` in each repository for which `proxy_of` has one. dnf has no exceptions for
/// a global proxy. A repository's own setting stays.
pub(crate) fn with_dnf_proxies<'a>(
    text: &str,
    proxy_of: impl Fn(&conf::dnf::Repo) -> Option<&'a str>,
) -> String {
    let mut lines: Vec<String> = text.split_inclusive('\n').map(str::to_owned).collect();
    while let Some(index) = lines.iter().position(|line| line.trim_end() == format!("# {MARKER}")) {
        let has_setting = lines.get(index + 1).is_some_and(|line| line.starts_with("proxy"));
        lines.drain(index..=index + usize::from(has_setting));
    }
    for repo in RepoFile::new(lines.concat()).repos().iter().rev().filter(|repo| repo.get("proxy").is_none())
    {
        if let Some(url) = proxy_of(repo) {
            lines.insert(repo.line as usize, format!("# {MARKER}\nproxy={url}\n"));
        }
    }

    lines.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dnfs_proxy_follows_the_document_and_leaves_a_repositorys_own() {
        let original = "[a]\nbaseurl=x\n[b]\nproxy=_none_\n";
        let proxies = |text: &str| -> Vec<_> {
            RepoFile::new(text).repos().iter().map(|repo| repo.get("proxy").unwrap().to_owned()).collect()
        };
        let first = with_dnf_proxies(original, |_| Some("http://p:1"));
        assert_eq!(proxies(&first), ["http://p:1", "_none_"]);
        assert_eq!(proxies(&with_dnf_proxies(&first, |_| Some("http://q:2"))), ["http://q:2", "_none_"]);
        assert_eq!(with_dnf_proxies(&first, |_| None), original);
    }
}
