//! Renders the manifests and the engine configurations from templates.

use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{Environment, Error, UndefinedBehavior};
use serde::Serialize;

use crate::levels;
use crate::setup::{Engine, Setup};

/// The Containerfile of the image for `--engine bareplane`.
pub(crate) const CONTAINERFILE: &str = include_str!("../templates/Containerfile");

/// Pairs a template file with its name.
macro_rules! template {
    ($name:literal) => {
        ($name, include_str!(concat!("../templates/", $name)))
    };
}

const TEMPLATES: [(&str, &str); 9] = [
    template!("fields.lua"),
    template!("manifests.yaml"),
    template!("container.yaml"),
    template!("own.yaml"),
    template!("bareplane.yaml"),
    template!("fluentd.yaml"),
    template!("fluent-bit.yaml"),
    template!("fluent.conf"),
    template!("fluent-bit.conf.yaml"),
];

#[derive(Debug, Serialize)]
struct ConfigMapFile {
    name: &'static str,
    content: String,
}

#[derive(Serialize)]
struct ManifestContext<'a> {
    #[serde(flatten)]
    setup: &'a Setup,
    files: Vec<ConfigMapFile>,
    /// SHA-256 of the content of `files`, so that a changed configuration restarts the pods.
    sum: String,
}

/// Renders all Kubernetes objects, for `kubectl apply`.
pub(crate) fn render_manifests(setup: &Setup) -> Result<String, Error> {
    let mut files = Vec::new();
    if let Some(content) = render_config(setup)? {
        let name = if setup.engine == Engine::Fluentd { "fluent.conf" } else { "fluent-bit.yaml" };
        files.push(ConfigMapFile { name, content });
    }
    if let Some(ca) = &setup.ca {
        files.push(ConfigMapFile { name: "ca.crt", content: ca.clone() });
    }

    let contents: String = files.iter().map(|file| file.content.as_str()).collect();
    let sum = files::sha256_hex(contents.as_bytes());
    environment()?.get_template("manifests.yaml")?.render(Serde(ManifestContext { setup, files, sum }))
}

/// Renders the engine's configuration file. Returns `None` for the `bareplane` engine, which has none.
pub(crate) fn render_config(setup: &Setup) -> Result<Option<String>, Error> {
    let template = match setup.engine {
        Engine::Fluentd => "fluent.conf",
        Engine::FluentBit => "fluent-bit.conf.yaml",
        Engine::Bareplane => return Ok(None),
    };
    environment()?.get_template(template)?.render(Serde(setup)).map(Some)
}

fn environment() -> Result<Environment<'static>, Error> {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_syntax(
        SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).keep_trailing_newline(true).build()?,
    );
    environment.set_auto_escape_callback(|_| minijinja::AutoEscape::None);
    environment.add_filter("quoted", |text: &str| format!("\"{text}\""));
    environment.add_global("levels", Serde(levels::LEVELS));

    environment.add_global("json_level_keys", Serde(levels::JSON_LEVEL_KEYS));
    environment.add_global("json_message_keys", Serde(levels::JSON_MESSAGE_KEYS));
    for (name, source) in TEMPLATES {
        environment.add_template(name, source)?;
    }
    Ok(environment)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::setup::tests::setup;

    const ENGINES: [&str; 3] = ["bareplane", "fluentd", "fluent-bit"];

    #[test]
    fn renders_valid_yaml_for_all_engines_and_options() {
        for engine in ENGINES {
            for args in [&[][..], &["--secret-name", "es", "--namespace", "kube-system"]] {
                let manifest_text = render_manifests(&setup(engine, args)).unwrap();
                let objects: Vec<_> = manifest_text.split("\n---\n").collect();
                let namespaces = usize::from(args.is_empty());
                assert_eq!(objects.len(), 4 + namespaces + usize::from(engine != "bareplane"), "{engine}");
                for object in objects {
                    let parse_result = yaml::parse(object);
                    assert!(parse_result.is_ok(), "{engine}: {parse_result:?}\n{object}");
                }
            }
        }
    }

    #[test]
    fn references_the_password_only_through_the_secret() {
        for engine in ENGINES {
            let manifest_text = render_manifests(&setup(engine, &["--secret-name", "es"])).unwrap();
            let reference = if engine == "bareplane" {
                "secretName: es"
            } else {
                "secretKeyRef: {name: es, key: password}"
            };
            assert!(manifest_text.contains(reference), "{engine}");
            let without_secret = render_manifests(&setup(engine, &[])).unwrap();
            assert!(!without_secret.contains("LOGS_PASSWORD"), "{engine}");
        }
    }

    #[test]
    fn configuration_checksum_changes_with_the_configuration() {
        let checksum = |args: &[&str]| {
            let manifest_text = render_manifests(&setup("fluentd", args)).unwrap();
            manifest_text.lines().find(|line| line.contains("bareplane/configuration")).unwrap().to_owned()
        };
        assert_eq!(checksum(&[]), checksum(&["--namespace", "kube-system"]));
        assert_ne!(checksum(&[]), checksum(&["--index", "logs-other"]));
    }
}
