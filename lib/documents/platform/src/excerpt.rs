//! Cuts a document down to what the installation of one host needs.
//!
//! A command that starts a process for each host passes it an excerpt, whose length does not follow the number of workers.

use serde_json::json;
use yaml::Problem;

use crate::{Host, Platform, Role, decode};

/// Writes the excerpts of one document. Each has all sections, and all hosts but the other workers.
#[derive(Debug)]
pub struct Excerpts {
    without_workers: Platform,
}

impl Excerpts {
    /// Prepares the excerpts of a valid document.
    pub fn new(platform: &Platform) -> Self {
        let mut without_workers = platform.clone();
        without_workers.hosts.retain(|host| !is_only_worker(host));
        Self { without_workers }
    }

    /// Returns the excerpt for a host of the document, for [`parse_excerpt`].
    pub fn for_host(&self, host: &Host) -> String {
        let mut platform = self.without_workers.clone();
        if is_only_worker(host) {
            platform.hosts.push(host.clone());
        }
        json!(platform).to_string()
    }
}

fn is_only_worker(host: &Host) -> bool {
    host.roles == [Role::Worker]
}

/// Parses an excerpt. Its fields are not checked against each other, since those rules hold for the complete document.
///
/// # Errors
/// Returns the problems of single fields, in document order.
pub fn parse_excerpt(text: &str) -> Result<Platform, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = yaml::Problems::default();
    let platform = decode::decode_platform(&yaml::Field::root(&tree, &problems));

    match platform {
        Some(platform) if problems.is_empty() => Ok(platform),
        _ => Err(problems.into_sorted()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::EXAMPLE;

    fn excerpt(platform: &Platform, name: &str) -> Platform {
        let text = Excerpts::new(platform).for_host(platform.host(name).unwrap());
        parse_excerpt(&text).unwrap()
    }

    fn with_hosts(platform: &Platform, names: &[&str]) -> Platform {
        let hosts = names.iter().map(|name| platform.host(name).unwrap().clone()).collect();
        Platform { hosts, ..platform.clone() }
    }

    #[test]
    fn an_excerpt_lacks_only_the_other_workers() {
        let platform = crate::parse(EXAMPLE).unwrap();

        let expected = with_hosts(&platform, &["lb1", "lb2", "cp1", "cp2", "cp3", "w2"]);
        assert_eq!(excerpt(&platform, "w2"), expected);
    }

    #[test]
    fn an_excerpt_needs_no_worker_although_a_listener_does() {
        let platform = crate::parse(&format!("{EXAMPLE}addons: [{{name: traefik}}]\n")).unwrap();

        let expected = with_hosts(&platform, &["lb1", "lb2", "cp1", "cp2", "cp3"]);
        assert_eq!(excerpt(&platform, "cp2"), expected);
    }

    #[test]
    fn an_invalid_field_is_refused() {
        let problems = parse_excerpt(&EXAMPLE.replace("10.77.0.31", "here")).unwrap_err();
        assert_eq!(problems[0].path, "hosts[5].ip");
    }
}
