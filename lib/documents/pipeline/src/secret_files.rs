//! The secrets, certificates and keys that the document names by a file.

use fault::{Locate, SecretFiles, SecretRef};

use crate::clean::Rule;
use crate::{Kafka, Nifi, Pipeline, Sink, TableRules};

/// The URL parameters of databases and stores that name a file.
const FILE_PARAMETERS: &str = "sslrootcert sslcert sslkey passfile ssl-ca ssl-cert ssl-key ssl_ca_certs ssl_certfile ssl_keyfile tlsCAFile tlsCertificateKeyFile";

/// Leaves out the section `nifi`, which dag-render copies into the arguments of its tasks, and the rules of captures:
/// db-capture copies a table again when they change, which must not depend on the working directory.
impl SecretFiles for Pipeline {
    fn map_paths(&mut self, locate: Locate) {
        let nifi_databases: Vec<_> = self.nifi_sources().map(|source| source.from.clone()).collect();
        for (name, database) in &mut self.databases {
            database.password.map_paths(locate);
            // NiFi opens the files in a URL on its own machines.
            if nifi_databases.contains(name) {
                SecretRef::map_path_in(&mut database.url, locate);
            } else {
                map_url(&mut database.url, locate);
            }
        }

        self.kafka.map_paths(locate);
        let rules = (self.sources.iter_mut().flat_map(|source| &mut source.clean))
            .chain(self.transforms.iter_mut().flat_map(|transform| &mut transform.clean));
        for rule in rules {
            rule.map_paths(locate);
        }

        for sink in &mut self.sinks {
            match sink {
                Sink::Lake(lake) => {
                    if let Some(url) = &mut lake.catalog {
                        map_url(url, locate);
                    }
                    lake.catalog_token.map_paths(locate);
                    lake.catalog_credential.map_paths(locate);
                }
                Sink::Warehouse(warehouse) => {
                    map_url(&mut warehouse.url, locate);
                    warehouse.password.map_paths(locate);
                }
                Sink::Nosql(store) => {
                    if let Some(url) = &mut store.url {
                        map_url(url, locate);
                    }
                    store.password.map_paths(locate);
                }
            }
        }
    }
}

impl SecretFiles for Nifi {
    fn map_paths(&mut self, locate: Locate) {
        self.password.map_paths(locate);
        for path in [&mut self.token_file, &mut self.cert_file, &mut self.ca_file].into_iter().flatten() {
            *path = locate(path);
        }
    }
}

impl SecretFiles for TableRules {
    fn map_paths(&mut self, locate: Locate) {
        for rule in &mut self.clean {
            rule.map_paths(locate);
        }
    }
}

impl SecretFiles for Rule {
    fn map_paths(&mut self, locate: Locate) {
        if let Self::Hash(hash) = self {
            hash.key.map_paths(locate);
        }
    }
}

impl SecretFiles for Kafka {
    fn map_paths(&mut self, locate: Locate) {
        self.security.map_paths(locate);
        if let Some(login) = &mut self.login {
            login.password.map_paths(locate);
            login.ca_file = login.ca_file.as_deref().map(locate);
        }
        for (_, path) in self.config.iter_mut().filter(|(name, _)| name.ends_with(".location")) {
            *path = locate(path);
        }

        if let Some(registry) = &mut self.registry {
            map_url(&mut registry.url, locate);
            registry.password.map_paths(locate);
        }
    }
}

fn map_url(url: &mut String, locate: Locate) {
    if url.parse::<SecretRef>().is_ok() {
        SecretRef::map_path_in(url, locate);
    } else {
        *url = map_url_files(url, |path| {
            let located = locate(path);
            if located == path { located } else { values::quoting::percent_encode(&located, "/") }
        });
    }
}

/// Returns the URL of a database or store, with each file that a parameter names replaced.
pub fn map_url_files(url: &str, mut replace: impl FnMut(&str) -> String) -> String {
    let Some((base, query)) = url.split_once('?') else { return url.to_owned() };
    let map_pair = |pair: &str| match pair.split_once('=') {
        Some((name, path)) if !path.is_empty() && FILE_PARAMETERS.split(' ').any(|known| known == name) => {
            format!("{name}={}", replace(path))
        }
        _ => pair.to_owned(),
    };
    format!("{base}?{}", query.split('&').map(map_pair).collect::<Vec<_>>().join("&"))
}
