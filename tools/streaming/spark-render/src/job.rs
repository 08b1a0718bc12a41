//! The Python file of a window step or a query, and what it needs where it runs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use pipeline::{Pipeline, SecretRef};
use serde_json::{Value, json};

use crate::libraries::Library;

/// The modules of a query's job. They become one file, so each follows those that it imports.
const QUERY_MODULES: [(&str, &str); 14] = [
    ("marks", include_str!("../templates/marks.py")),
    ("columns", include_str!("../templates/columns.py")),
    ("rows", include_str!("../templates/rows.py")),
    ("stores", include_str!("../templates/stores.py")),
    ("repeats", include_str!("../templates/repeats.py")),
    ("plans", include_str!("../templates/plans.py")),
    ("comparisons", include_str!("../templates/comparisons.py")),
    ("increments", include_str!("../templates/increments.py")),
    ("layers", include_str!("../templates/layers.py")),
    ("computation", include_str!("../templates/computation.py")),
    ("table_snapshots", include_str!("../templates/table_snapshots.py")),
    ("tables", include_str!("../templates/tables.py")),
    ("table_results", include_str!("../templates/table_results.py")),
    ("query", include_str!("../templates/query.py")),
];
/// Those of a window's job.
const WINDOW_MODULES: [(&str, &str); 3] = [
    ("marks", include_str!("../templates/marks.py")),
    ("window_snapshots", include_str!("../templates/window_snapshots.py")),
    ("job", include_str!("../templates/job.py")),
];
const COMMON_CODE: &str = include_str!("../templates/common.py");

#[derive(Default)]
pub(crate) struct Job {
    /// `PIPELINE.STEP`.
    pub(crate) name: String,
    /// The job's configuration, rendered as its `STEP` variable.
    pub(crate) config: Value,
    pub(crate) libraries: BTreeSet<Library>,
    /// The variables with secrets.
    pub(crate) variables: BTreeSet<String>,
    /// The paths of secrets and certificates, by their keys in the job's Secret.
    pub(crate) files: BTreeMap<String, String>,
}

impl Job {
    /// Adds the connection to Kafka to a step's configuration.
    pub(crate) fn new(document: &Pipeline, step: &str, mut config: Value) -> Self {
        let kafka = document.kafka.as_ref();
        config["brokers"] = kafka.map_or(String::new(), |kafka| kafka.brokers.join(",")).into();
        config["security"] = kafka.and_then(|kafka| kafka.security.as_ref()).map(ToString::to_string).into();
        config["config"] = json!(kafka.map(|kafka| &kafka.config));
        if document.spark.ui {
            config["ui"] = true.into();
        }

        if let Some(login) = kafka.and_then(|kafka| kafka.login.as_ref()) {
            config["password"] = login.password.to_string().into();
            for (name, value) in login.settings() {
                if config["config"][name].is_null() {
                    config["config"][name] = value.into();
                }
            }
        }

        let mut job = Self {
            name: format!("{}.{step}", document.name),
            libraries: [Library::Kafka].into(),
            ..Self::default()
        };
        match kafka
            .and_then(|kafka| kafka.security.as_ref().or(kafka.login.as_ref().map(|login| &login.password)))
        {
            Some(SecretRef::File(path)) => _ = job.files.insert("kafka".to_owned(), path.clone()),
            Some(secret) => job.need_secret(secret),
            None => {}
        }

        for setting in ["ssl.ca.location", "ssl.certificate.location", "ssl.key.location"] {
            config["config"][setting].as_str().inspect(|path| job.need_file(path));
        }
        for secret in document.step(step).iter().flat_map(|step| &step.secrets) {
            job.need_secret(secret);
        }
        Self { config, ..job }
    }

    fn need_secret(&mut self, secret: &SecretRef) {
        match secret {
            SecretRef::Env(name) => _ = self.variables.insert(name.clone()),
            SecretRef::File(path) => self.need_file(path),
        }
    }

    /// The file's key is its name, unless another file has that.
    pub(crate) fn need_file(&mut self, path: &str) {
        if self.files.values().any(|known| known == path) {
            return;
        }
        let name = Path::new(path).file_name().unwrap_or_default().to_string_lossy();
        let mut key = name.replace(|c: char| !c.is_ascii_alphanumeric() && !".-".contains(c), "_");
        if self.files.contains_key(&key) {
            key = format!("{}-{key}", self.files.len());
        }
        self.files.insert(key, path.to_owned());
    }

    pub(crate) fn python(&self) -> String {
        let name = &self.name;
        let (title, modules) = if self.config["sql"].is_null() {
            (format!("Windows of event time: {name}, as stream-agg(1) computes them"), &WINDOW_MODULES[..])
        } else {
            (format!("The query {name}, for Spark Structured Streaming"), &QUERY_MODULES[..])
        };
        let (names, texts): (Vec<_>, Vec<_>) = modules.iter().copied().unzip();
        let imports_module = |line: &str| {
            names.iter().chain(&["common"]).any(|name| line.starts_with(&format!("from {name} import ")))
        };

        let template = texts.join("\n\n");
        let code: String = template.split_inclusive('\n').filter(|line| !imports_module(line)).collect();
        format!(
            "#!/usr/bin/env python3\n\"\"\"{title}.\n\n\
             Rendered by spark-render: change the document, not this file. What the document says stands in\n\
             STEP alone; below it all jobs are the same.\n\"\"\"\n\n\
             STEP = {}\n\n{COMMON_CODE}\n\n{code}",
            values::quoting::python_literal(&self.config, 0)
        )
    }
}
