//! Points the paths of a document at the volumes of a pod.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cli::Context;
use pipeline::clean::Rule;
use pipeline::{Pipeline, SecretRef, Sink, SourceEngine, ValueFormat};

use crate::steps::PAGE_ID;

pub(crate) const CONFIG_DIR: &str = "/etc/bareplane";
pub(crate) const SECRETS_DIR: &str = "/run/secrets/bareplane";
pub(crate) const DATA_DIR: &str = "/srv/bareplane";

/// The size limit of a `ConfigMap`.
const MAX_SCHEMA_BYTES: u64 = 1 << 20;

/// What a document needs from its surroundings. The maps lead from a file's name in its volume to its former path.
#[derive(Default)]
pub(crate) struct References {
    pub(crate) variables: BTreeSet<String>,
    pub(crate) secret_files: BTreeMap<String, String>,
    pub(crate) data_files: BTreeMap<String, String>,
    schemas: BTreeMap<String, String>,
    /// The steps that use `data_files`.
    pub(crate) data_steps: BTreeSet<String>,
}

/// Adds a file to the `files` of a volume, and returns its path there. It keeps its name, unless another file has it.
fn place(files: &mut BTreeMap<String, String>, directory: &str, path: &str) -> String {
    let name = Path::new(path).file_name().unwrap_or("file".as_ref()).to_string_lossy();
    let mut name = name.replace(|c: char| !c.is_ascii_alphanumeric() && !".-".contains(c), "_");
    if files.get(&name).is_some_and(|other| other != path) {
        name = format!("{}-{name}", &files::sha256_hex(path.as_bytes())[..8]);
    }
    files.insert(name.clone(), path.to_owned());
    format!("{directory}/{name}")
}

impl References {
    /// Rewrites the document, which was read from `directory`.
    pub(crate) fn relocate(pipeline: &mut Pipeline, directory: &Path) -> Self {
        let mut references = Self::default();
        references.sources(pipeline, directory);
        references.sinks(&mut pipeline.sinks);
        for sink in &pipeline.sinks {
            // A warehouse that reads only topics needs no files of its lake.
            if let Sink::Warehouse(warehouse) = sink
                && !pipeline.copied_results(sink).is_empty()
                && pipeline.copied_results(sink) == pipeline.warehouse_topics(warehouse)
            {
                references.data_steps.remove(sink.name());
            }
        }

        if let Some(kafka) = &mut pipeline.kafka {
            references.secret(&mut kafka.security);
            if let Some(login) = &mut kafka.login {
                references.secret(Some(&mut login.password));
                if let Some(path) = &mut login.ca_file {
                    references.secret_file(path);
                }
            }
            for (_, path) in
                kafka.config.iter_mut().filter(|(name, _)| name.rsplit('.').next() == Some("location"))
            {
                references.secret_file(path);
            }

            if let Some(registry) = &mut kafka.registry {
                references.url(&mut registry.url);
                references.secret(&mut registry.password);
            }
        }

        for query in &pipeline.queries {
            if query
                .lookups
                .values()
                .flat_map(|lookup| &lookup.lake)
                .any(|lake| references.data_steps.contains(lake))
            {
                references.data_steps.insert(query.name.clone());
            }
        }

        if let Some(page) = &mut pipeline.page
            && let Some(path) = page.url.strip_prefix("file:")
        {
            page.url = format!("file:{}", place(&mut references.data_files, DATA_DIR, path));
            references.data_steps.insert(PAGE_ID.to_owned());
        }

        let nifi = &mut pipeline.nifi;
        references.secret(&mut nifi.password);
        for path in [&mut nifi.token_file, &mut nifi.cert_file, &mut nifi.ca_file].into_iter().flatten() {
            references.secret_file(path);
        }
        references
    }

    /// Returns the content of each schema, by its name in the volume.
    pub(crate) fn read_schemas(&self) -> cli::Result<BTreeMap<String, String>> {
        let read = |(name, path): (&String, &String)| {
            let context = format!("reading {path}");
            let bytes = files::read(path.as_ref(), MAX_SCHEMA_BYTES).context(&context)?;
            Ok((name.clone(), String::from_utf8(bytes).invalid(context)?))
        };
        self.schemas.iter().map(read).collect()
    }

    fn sources(&mut self, pipeline: &mut Pipeline, directory: &Path) {
        // NiFi opens schemas and the files in its URLs on its own machines.
        let (nifi_databases, nifi_topics): (Vec<_>, Vec<_>) =
            pipeline.nifi_sources().map(|source| (source.from.clone(), source.to.clone())).unzip();
        for (name, database) in &mut pipeline.databases {
            self.secret(&mut database.password);
            if nifi_databases.contains(name) && database.url.parse::<SecretRef>().is_err() {
                continue;
            }

            if let Some(path) = database.url.trim_start_matches("jdbc:").strip_prefix("sqlite:") {
                database.url = format!("sqlite:{}", place(&mut self.data_files, DATA_DIR, path));
                self.data_steps.extend(
                    pipeline
                        .sources
                        .iter()
                        .filter(|source| source.from == *name)
                        .map(|source| source.name.clone()),
                );

                self.data_steps.extend(
                    pipeline
                        .captures
                        .iter()
                        .filter(|capture| capture.from == *name)
                        .map(|capture| capture.name.clone()),
                );
            }

            self.url(&mut database.url);
        }

        // Only sources can have another engine than the native one.
        let native = pipeline
            .captures
            .iter_mut()
            .flat_map(|capture| capture.rules.values_mut())
            .map(|rules| &mut rules.clean)
            .chain(pipeline.transforms.iter_mut().map(|step| &mut step.clean))
            .map(|rules| (rules, SourceEngine::Native));
        for (rules, engine) in
            pipeline.sources.iter_mut().map(|source| (&mut source.clean, source.engine)).chain(native)
        {
            for rule in rules {
                match rule {
                    Rule::Hash(hash) => self.secret(&mut hash.key),
                    Rule::Schema(path) if engine == SourceEngine::Native => {
                        *path = place(&mut self.schemas, CONFIG_DIR, path);
                    }
                    _ => {}
                }
            }
        }

        for (_, topic) in pipeline.topics.iter_mut().filter(|(name, _)| !nifi_topics.contains(name)) {
            // record-clean looks in the working directory, and the encoders beside the document.
            let base = if topic.format == ValueFormat::Json { Path::new("") } else { directory };
            topic.schema = topic
                .schema
                .take()
                .map(|path| place(&mut self.schemas, CONFIG_DIR, &base.join(path).to_string_lossy()));
        }
    }

    fn sinks(&mut self, sinks: &mut [Sink]) {
        for sink in &mut *sinks {
            match sink {
                Sink::Lake(lake) => {
                    if let Some(path) = lake.url.strip_prefix("file:") {
                        lake.url = format!("file:{}", place(&mut self.data_files, DATA_DIR, path));
                        self.data_steps.insert(lake.name.clone());
                    } else {
                        self.url(&mut lake.url);
                    }
                    if let Some(url) = &mut lake.catalog {
                        self.url(url);
                    }
                    self.secret(&mut lake.catalog_token);
                    self.secret(&mut lake.catalog_credential);
                }
                Sink::Warehouse(warehouse) => {
                    self.url(&mut warehouse.url);
                    self.secret(&mut warehouse.password);
                }
                Sink::Nosql(store) => {
                    if let Some(url) = &mut store.url {
                        self.url(url);
                    }
                    self.secret(&mut store.password);
                }
            }
        }

        for sink in sinks {
            if matches!(sink, Sink::Warehouse(warehouse) if self.data_steps.contains(&warehouse.from)) {
                self.data_steps.insert(sink.name().to_owned());
            }
        }
    }

    fn secret_file(&mut self, path: &mut String) {
        // These values of libpq and librdkafka select the system's CAs.
        if !["system", "probe"].contains(&path.as_str()) {
            *path = place(&mut self.secret_files, SECRETS_DIR, path);
        }
    }

    /// Records the variable that holds a secret, or points its file at the volume of secrets.
    fn secret<'a>(&mut self, secret: impl Into<Option<&'a mut SecretRef>>) {
        match secret.into() {
            Some(SecretRef::Env(name)) => drop(self.variables.insert(name.clone())),
            Some(SecretRef::File(path)) => self.secret_file(path),
            None => {}
        }
    }

    /// Relocates a URL that is itself a reference to a secret, or else the files that its parameters name.
    fn url(&mut self, url: &mut String) {
        let mut secret = url.parse().ok();
        self.secret(&mut secret);
        if let Some(secret) = secret {
            *url = secret.to_string();
        } else {
            *url = pipeline::map_url_files(url, |path| {
                let mut path = path.to_owned();
                self.secret_file(&mut path);
                path
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_one_name_stay_apart_and_a_warehouse_follows_its_lake() {
        let text = "version: 1\nname: p\ntopics: {V: {}}\n\
            databases: {a: {url: 'postgres://u@a/d?sslmode=verify-ca&sslrootcert=/a/ca.crt', password: 'file:/a/pw'}}\n\
            sinks: [{kind: warehouse, name: w, from: l, table: t, url: 'env:W', password: 'file:/b/pw'},\n \
            {kind: lake, name: l, from: [V], url: 'file:lake'}]";
        let mut pipeline = pipeline::parse(text).unwrap();
        let references = References::relocate(&mut pipeline, Path::new(""));
        assert!(
            pipeline.databases["a"]
                .url
                .ends_with("?sslmode=verify-ca&sslrootcert=/run/secrets/bareplane/ca.crt")
        );
        assert_eq!(references.secret_files.len(), 3);
        assert_eq!(Vec::from_iter(references.variables), ["W"]);
        assert_eq!(Vec::from_iter(references.data_steps), ["l", "w"]);
    }
}
