//! The sources of apt and dnf: which of their hosts bypass the proxy, and copies that leave the host untouched.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use platform::Platform;

/// The file in which repo-setup gives apt the document's proxy.
pub const APT_PROXY_FILE: &str = "/etc/apt/apt.conf.d/90bareplane-proxy";
/// The files and directories that describe the sources, relative to the root.
pub const PATHS: [&str; 6] = [
    "etc/os-release",
    "etc/apt/sources.list",
    "etc/apt/sources.list.d",
    "etc/apt/keyrings",
    "etc/yum.repos.d",
    "etc/pki/rpm-gpg",
];

/// Returns the path and text of each file that lists sources.
fn read_files(root: &Path) -> Vec<(PathBuf, String)> {
    let directories = ["etc/apt", "etc/apt/sources.list.d", "etc/yum.repos.d"];
    let entries = directories.into_iter().filter_map(|directory| fs::read_dir(root.join(directory)).ok());
    let paths = entries.flatten().flatten().map(|entry| entry.path());

    paths
        .filter(|path| {
            path.extension().is_some_and(|it| ["list", "sources", "repo"].iter().any(|name| it == *name))
        })
        .filter_map(|path| {
            fs::read(&path).ok().map(|bytes| (path, String::from_utf8_lossy(&bytes).into_owned()))
        })
        .collect()
}

/// Removes `USER:PASSWORD@` from a URL that has no scheme.
pub(super) fn strip_login(url: &str) -> &str {
    let authority = url.split('/').next().unwrap_or_default();
    authority.rfind('@').map_or(url, |index| &url[index + 1..])
}

/// Returns the host of each URL in a text.
pub fn hosts(text: &str) -> impl Iterator<Item = &str> {
    text.split("://").skip(1).filter_map(|rest| {
        let url = strip_login(rest.split_whitespace().next()?);
        let host = match url.strip_prefix('[') {
            Some(address) => address.split(']').next()?,
            None => url.split(['/', ':']).next()?,
        };
        let is_valid = host.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:".contains(c));
        if is_valid && !host.is_empty() { Some(host) } else { None }
    })
}

/// Returns the hosts in a text that bypass the proxy. They must be listed one by one, since apt cannot match a network.
pub fn direct_hosts(platform: &Platform, sources: &str) -> BTreeSet<String> {
    hosts(sources).filter(|host| platform.proxy_for(host).is_none()).map(str::to_owned).collect()
}

pub(super) fn proxy_variables(platform: &Platform, root: &Path) -> Vec<(&'static str, String)> {
    let Some(proxy) = &platform.network.proxy else { return Vec::new() };
    let sources: String = read_files(root).into_iter().map(|(_, text)| text + "\n").collect();
    let direct: Vec<_> = direct_hosts(platform, &sources).into_iter().chain(platform.no_proxy()).collect();
    vec![
        ("http_proxy", proxy.url.clone()),
        ("https_proxy", proxy.url.clone()),
        ("no_proxy", direct.join(",")),
    ]
}

/// Points the copied sources in `directory` at the copied keys. Returns the options that make apt or dnf use them.
pub(super) fn stage(directory: &Path, is_apt: bool) -> io::Result<Vec<String>> {
    let root = directory.display().to_string();
    for (path, text) in read_files(directory) {
        fs::write(path, move_keys(&text, &root))?;
    }
    for name in ["etc/apt/sources.list.d", "etc/yum.repos.d", "lists/partial", "cache"] {
        fs::create_dir_all(directory.join(name))?;
    }

    if !is_apt {
        let caches = ["cachedir", "logdir", "persistdir"].map(|name| format!("--setopt={name}={root}/cache"));
        let others = [
            format!("--setopt=reposdir={root}/etc/yum.repos.d"),
            "--disableplugin=generate_completion_cache".into(),
        ];
        return Ok(caches.into_iter().chain(others).collect());
    }

    // The hooks of an update write below /var.
    let hooks = ["Pre-Invoke", "Post-Invoke", "Post-Invoke-Success"]
        .map(|name| format!("#clear APT::Update::{name};\n"));
    let proxy = fs::read_to_string(directory.join(&APT_PROXY_FILE[1..])).unwrap_or_default();
    fs::write(directory.join("apt.conf"), hooks.concat() + &proxy)?;

    // `@` stands for the directory.
    let options = "-c@/apt.conf -oDir::Etc::sourcelist=@/etc/apt/sources.list -oDir::Etc::sourceparts=@/etc/apt/sources.list.d \
        -oDir::State::lists=@/lists -oDir::Cache=@/cache -oDir::Cache::pkgcache= -oDir::Cache::srcpkgcache= \
        -oAcquire::Languages=none -oAcquire::GzipIndexes=true -oAcquire::Retries=0 -oAcquire::http::Timeout=20";
    Ok(options.split_whitespace().map(|option| option.replace('@', &root)).collect())
}

fn move_keys(text: &str, root: &str) -> String {
    let mut text = text.to_owned();
    for directory in ["/etc/apt/keyrings/", "/etc/pki/rpm-gpg/"] {
        for before in ["=", " ", "\t", ",", "file://"] {
            text = text.replace(&format!("{before}{directory}"), &format!("{before}{root}{directory}"));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_hosts_behind_logins_and_before_ports() {
        let text = "deb https://me:p@ss@a.test:8443/x@y s\nURIs: http://[fd00::1]:80/ file:///m\nbaseurl=http://$host/";
        assert_eq!(hosts(text).collect::<Vec<_>>(), ["a.test", "fd00::1"]);
    }

    #[test]
    fn only_copied_keys_are_moved() {
        let text = "[signed-by=/etc/apt/keyrings/a,/usr/share/keyrings/b] gpgkey=file:///etc/pki/rpm-gpg/c";
        let moved =
            "[signed-by=/s/etc/apt/keyrings/a,/usr/share/keyrings/b] gpgkey=file:///s/etc/pki/rpm-gpg/c";
        assert_eq!(move_keys(text, "/s"), moved);
    }
}
