//! Recognizes the URL of a Kubernetes package repository, in upstream's layout and in those of mirrors.

use std::ops::Range;

/// Words that mirrors put between the project's name and the version.
const FILLER_WORDS: [&str; 8] = ["apt", "core", "deb", "new", "proxy", "rpm", "stable", "yum"];

/// The URL of the repository of one minor version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KubernetesUrl<'a> {
    text: &'a str,
    /// The text before `/core:/stable:`, however its colons are written; `None` for another layout.
    pub base: Option<&'a str>,
    /// The minor version of Kubernetes.
    pub minor: u32,
    minor_span: Range<usize>,
}

impl<'a> KubernetesUrl<'a> {
    /// Parses a URL whose path has the version after `core:/stable:`, `kubernetes` or `k8s`.
    pub fn parse(text: &'a str) -> Option<Self> {
        let authority_start = text.find("//").map_or(0, |index| index + 2);
        let path_start = authority_start + text[authority_start..].find('/')?;

        // CRI-O is published next to Kubernetes, with the same minor versions.
        if words(&text[path_start..]).iter().any(|word| word == "cri" || word == "crio") {
            return None;
        }

        text[path_start..].match_indices("1.").find_map(|(offset, _)| {
            let before = &text[..path_start + offset];
            let after = &text[path_start + offset + 2..];
            let digit_count = after.bytes().take_while(u8::is_ascii_digit).count();
            if after[digit_count..].starts_with('.') {
                return None;
            }

            let minor = after[..digit_count].parse().ok()?;
            let words = words(before[path_start..].trim_end_matches('v'));
            let is_upstream_layout = words.ends_with(&["core".to_owned(), "stable".to_owned()]);
            let base = if is_upstream_layout { before.rfind("/core").map(|end| &text[..end]) } else { None };
            let name = words.iter().rfind(|word| !FILLER_WORDS.contains(&word.as_str()));
            let is_named = name.is_some_and(|name| name == "kubernetes" || name == "k8s");
            let minor_start = before.len() + 2;
            let minor_span = minor_start..minor_start + digit_count;
            if base.is_some() || is_named { Some(Self { text, base, minor, minor_span }) } else { None }
        })
    }

    /// Returns the URL of a minor version on the same server. `format` is `deb` or `rpm`.
    pub fn with_minor(&self, minor: u32, format: &str) -> String {
        let head = &self.text[..self.minor_span.start];
        match self.base {
            Some(_) => format!("{head}{minor}/{format}/"),
            None => format!("{head}{minor}{}", &self.text[self.minor_span.end..]),
        }
    }
}

/// Splits a path into lowercase words.
fn words(path: &str) -> Vec<String> {
    let path = path.to_lowercase().replace("%3a", ":");
    let words = path.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_minor_version_keeps_the_layout_of_the_mirror() {
        for (url, base) in [
            ("https://pkgs.k8s.io/core:/stable:/v1.35/deb/", Some("https://pkgs.k8s.io")),
            ("http://10.1.1.35/k/core/stable/v1.35/deb/", Some("http://10.1.1.35/k")),
            ("https://m.lan/core%3A/stable%3a/v1.35/deb/", Some("https://m.lan")),
            ("file:/srv/core_/stable_/v1.35/deb/", Some("file:/srv")),
            ("https://m.lan/repository/kubernetes-1.35/", None),
            ("https://m.lan/k8s/stable/v1.35/deb", None),
        ] {
            let parsed = KubernetesUrl::parse(url).unwrap();
            assert_eq!((parsed.base, parsed.minor), (base, 35), "{url}");
            let (head, tail) = url.rsplit_once("1.35").unwrap();
            assert_eq!(parsed.with_minor(36, "deb"), format!("{head}1.36{tail}"));
        }
    }

    #[test]
    fn other_projects_with_the_same_versions_are_not_kubernetes() {
        for url in [
            "https://pkgs.k8s.io/addons:/cri-o:/stable:/v1.35/deb/",
            "https://m.lan/kubernetes-new/addons/stable/v1.35/deb/",
            "https://m.lan/kubernetes/v1.35/cri-o/",
            "https://m.lan/rke2/stable/1.35/",
            "https://k8s.lan/1.35/",
            "https://m.lan/kubernetes/11.35/",
            "https://m.lan/kubernetes/1.35.2/",
        ] {
            assert_eq!(KubernetesUrl::parse(url), None, "{url}");
        }
    }
}
