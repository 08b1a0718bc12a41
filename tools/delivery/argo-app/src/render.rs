//! Builds an Application manifest from command-line options.

use std::str::FromStr;

use clap::ValueEnum;
use cli::{Error, Result};
use serde_json::{Map, Value, json};

use crate::document::{self, API_VERSION, CASCADE_FINALIZER, DEFAULT_NAMESPACE, KIND};
use crate::owner;

/// The options of `render`.
#[derive(clap::Args)]
pub(crate) struct RenderArgs {
    /// Name of the application
    #[arg(long, value_name = "NAME")]
    name: String,
    /// Namespace of the application
    #[arg(long, value_name = "NAME", default_value = DEFAULT_NAMESPACE)]
    namespace: String,
    /// Argo CD project
    #[arg(long, value_name = "NAME", default_value = "default")]
    project: String,
    /// URL of the Git or Helm repository
    #[arg(long, value_name = "URL")]
    repo: String,
    /// Folder in the Git repository
    #[arg(long, value_name = "DIR", required_unless_present = "chart", conflicts_with = "chart")]
    path: Option<String>,
    /// Chart in the Helm repository
    #[arg(long, value_name = "NAME", requires = "revision")]
    chart: Option<String>,
    /// Branch, tag or commit to follow, or the chart version [default: HEAD]
    #[arg(long, value_name = "REVISION")]
    revision: Option<String>,
    /// Helm values file, relative to the source; may be repeated
    #[arg(long, value_name = "FILE", value_delimiter = ',')]
    values: Vec<String>,
    /// Add a source; its keys are the option names, and ref; may be repeated
    #[arg(long = "source", value_name = "repo=URL,KEY=TEXT,…")]
    sources: Vec<Source>,
    /// URL of the destination cluster
    #[arg(
        long,
        value_name = "URL",
        default_value = "https://kubernetes.default.svc",
        conflicts_with = "dest_name"
    )]
    dest_server: String,
    /// Name of the destination cluster in Argo CD
    #[arg(long, value_name = "NAME")]
    dest_name: Option<String>,
    /// Namespace in the destination cluster
    #[arg(long, value_name = "NAME")]
    dest_namespace: String,
    /// Sync automatically; `prune` deletes what left the repository, `selfheal` reverts manual changes
    #[arg(long, value_name = "OPTION", value_delimiter = ',', num_args = 0..=1)]
    auto_sync: Option<Vec<AutoSyncOption>>,
    /// Sync option, such as CreateNamespace=true; may be repeated
    #[arg(long = "sync-option", value_name = "NAME=TEXT")]
    sync_options: Vec<String>,
    /// Delete the application's resources when the application is deleted
    #[arg(long)]
    cascade: bool,
    /// Name for this file; apply refuses applications of another owner
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    /// Annotation; may be repeated
    #[arg(long = "annotation", value_name = "NAME=TEXT", value_parser = parse_key_value)]
    annotations: Vec<(String, String)>,
}

/// An option of the automated sync policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum AutoSyncOption {
    /// Delete resources that left the repository.
    Prune,
    /// Revert manual changes.
    #[value(alias = "self-heal")]
    Selfheal,
}

/// A source of manifests: an entry of the application's `spec.sources`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Source {
    repo: String,
    path: Option<String>,
    chart: Option<String>,
    revision: Option<String>,
    reference: Option<String>,
    values: Vec<String>,
}

fn parse_key_value(text: &str) -> std::result::Result<(String, String), String> {
    let (name, text) = text.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or("use NAME=TEXT")?;
    Ok((name.to_owned(), text.to_owned()))
}

impl FromStr for Source {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        let mut source = Self::default();
        for part in text.split(',') {
            let (key, text) = parse_key_value(part)?;
            if text.is_empty() {
                return Err(format!("{key} is empty: is a variable unset? If not, leave it out"));
            }

            match key.as_str() {
                "repo" => source.repo = text,
                "path" => source.path = Some(text),
                "chart" => source.chart = Some(text),
                "revision" => source.revision = Some(text),
                "ref" => source.reference = Some(text),
                "values" => source.values.push(text),
                _ => {
                    return Err(format!(
                        "{key} is unknown; there are: repo, path, chart, revision, ref, values"
                    ));
                }
            }
        }

        if source.repo.is_empty() {
            return Err("a source needs a repo".to_owned());
        }
        if source.chart.is_some() && (source.path.is_some() || source.revision.is_none()) {
            return Err("a chart needs a revision, and no path".to_owned());
        }
        if source.chart.is_none() && source.path.is_none() && source.reference.is_none() {
            return Err("a source needs a path, a chart or a ref".to_owned());
        }
        Ok(source)
    }
}

impl Source {
    fn to_json(&self) -> Value {
        let mut source_fields = Map::new();
        source_fields.insert("repoURL".to_owned(), self.repo.as_str().into());
        source_fields.insert("targetRevision".to_owned(), self.revision.as_deref().unwrap_or("HEAD").into());
        for (key, value) in [("path", &self.path), ("chart", &self.chart), ("ref", &self.reference)] {
            if let Some(value) = value {
                source_fields.insert(key.to_owned(), value.as_str().into());
            }
        }

        if !self.values.is_empty() {
            source_fields.insert("helm".to_owned(), json!({"valueFiles": self.values}));
        }
        source_fields.into()
    }
}

impl RenderArgs {
    pub(crate) fn to_manifest(&self) -> Result<Value> {
        self.validate()?;
        let primary_source = Source {
            repo: self.repo.clone(),
            path: self.path.clone(),
            chart: self.chart.clone(),
            revision: self.revision.clone(),
            reference: None,
            values: self.values.clone(),
        };

        let mut metadata = json!({"name": self.name, "namespace": self.namespace});
        if let Some(name) = &self.owner {
            metadata["labels"] = json!({owner::OWNER_LABEL: name});
        }
        if !self.annotations.is_empty() {
            let annotations =
                self.annotations.iter().map(|(name, text)| (name.clone(), text.as_str().into()));
            metadata["annotations"] = annotations.collect::<Map<_, _>>().into();
        }

        if self.cascade {
            metadata["finalizers"] = json!([CASCADE_FINALIZER]);
        }

        let mut spec = json!({"project": self.project});
        if self.sources.is_empty() {
            spec["source"] = primary_source.to_json();
        } else {
            let all_sources = std::iter::once(&primary_source).chain(&self.sources);
            spec["sources"] = all_sources.map(Source::to_json).collect();
        }

        spec["destination"] = match &self.dest_name {
            Some(name) => json!({"name": name, "namespace": self.dest_namespace}),
            None => json!({"server": self.dest_server, "namespace": self.dest_namespace}),
        };

        let mut sync_policy = Map::new();
        if let Some(options) = &self.auto_sync {
            let policy_keys = [(AutoSyncOption::Prune, "prune"), (AutoSyncOption::Selfheal, "selfHeal")];
            let enabled_options = policy_keys.iter().filter(|(option, _)| options.contains(option));
            let enabled_options =
                enabled_options.map(|(_, name)| ((*name).to_owned(), true.into())).collect::<Map<_, _>>();
            sync_policy.insert("automated".to_owned(), enabled_options.into());
        }

        if !self.sync_options.is_empty() {
            sync_policy.insert("syncOptions".to_owned(), json!(self.sync_options));
        }
        if !sync_policy.is_empty() {
            spec["syncPolicy"] = sync_policy.into();
        }

        let manifest = json!({"apiVersion": API_VERSION, "kind": KIND, "metadata": metadata, "spec": spec});
        document::find_unset_field(&manifest)
            .map_or(Ok(manifest), |reason| Err(Error::invalid("reading arguments", reason)))
    }

    /// Rejects options that the API server would refuse, or that Argo CD could never resolve.
    fn validate(&self) -> Result<()> {
        let mut errors = Vec::new();
        for name in [&self.name, &self.namespace, &self.dest_namespace] {
            let is_name_char = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-.".contains(c);
            let is_edge_char = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
            if !name.chars().all(is_name_char)
                || !name.starts_with(is_edge_char)
                || !name.ends_with(is_edge_char)
            {
                errors.push(format!("`{name}` is not a valid name: use lower-case letters, digits and -"));
            }
        }

        let paths = self.path.iter().chain(self.sources.iter().filter_map(|source| source.path.as_ref()));
        for path in paths.filter(|path| path.is_empty() || path.starts_with('/')) {
            errors.push(format!(
                "`{path}` is not a folder in a repository: use . for the root, or a path such as shop/api"
            ));
        }

        let references: Vec<_> =
            self.sources.iter().filter_map(|source| source.reference.as_deref()).collect();
        let files = self.values.iter().chain(self.sources.iter().flat_map(|source| &source.values));
        for file in files {
            if file.is_empty() {
                errors.push("the name of a values file is empty: is a variable unset?".to_owned());
            }
            let source_ref = file.strip_prefix('$').map(|rest| rest.split('/').next().unwrap_or_default());
            if file.starts_with("\\$") {
                errors.push(format!(
                    "{file}: the backslash becomes part of the name: in single quotes, $ needs none"
                ));
            }
            if let Some(name) = source_ref.filter(|name| !references.contains(name)) {
                errors.push(format!("{file}: no source has ref={name}"));
            }
        }

        if errors.is_empty() { Ok(()) } else { Err(Error::invalid_all("reading arguments", errors)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Args {
        #[command(flatten)]
        application: RenderArgs,
    }

    fn render(options: &str) -> Result<Value> {
        let base_args = "t --name shop --repo https://git.lan/c --dest-namespace shop ";
        let command_line = format!("{base_args}{options}");
        Args::try_parse_from(command_line.split_whitespace()).unwrap().application.to_manifest()
    }

    #[test]
    fn renders_source_for_one_and_sources_for_several() {
        let single_source = render("--path shop").unwrap();
        assert_eq!(single_source["spec"]["source"]["path"], "shop");
        let multi_source =
            render("--chart db --revision 1.2 --values $own/v.yaml --source repo=https://git.lan/v,ref=own")
                .unwrap();
        assert!(multi_source["spec"].get("source").is_none());
        assert_eq!(multi_source["spec"]["sources"][0]["chart"], "db");
        assert_eq!(
            multi_source["spec"]["sources"][1],
            json!({"repoURL": "https://git.lan/v", "targetRevision": "HEAD", "ref": "own"})
        );
    }

    /// argo-cd#8444
    #[test]
    fn cascade_adds_the_resources_finalizer() {
        assert!(render("--path a").unwrap()["metadata"].get("finalizers").is_none());
        let cascading_manifest = render("--path a --cascade").unwrap();
        assert_eq!(cascading_manifest["metadata"]["finalizers"], json!([CASCADE_FINALIZER]));
    }

    #[test]
    fn auto_sync_prunes_only_on_request() {
        assert!(render("--path a").unwrap()["spec"].get("syncPolicy").is_none());
        assert_eq!(render("--path a --auto-sync").unwrap()["spec"]["syncPolicy"]["automated"], json!({}));
        let manifest = render("--path a --auto-sync prune,selfheal").unwrap();
        assert_eq!(manifest["spec"]["syncPolicy"]["automated"], json!({"prune": true, "selfHeal": true}));
    }

    #[test]
    fn rejects_invalid_names_paths_and_sources() {
        let error_for = |options| render(options).unwrap_err().to_string();
        assert!(error_for("--path a --values $own/v.yaml").contains("no source has ref=own"));
        assert!(error_for(r"--path a --values \$own/v.yaml").contains("needs none"));
        assert!(error_for("--path /a").contains("`/a` is not a folder"));
        assert!(error_for("--path a --namespace Argo").contains("`Argo` is not a valid name"));

        for unset in [
            "--revision v",
            "--values a.yaml,",
            "--sync-option Prune=",
            "--source repo=u,path=a,revision=release/",
        ] {
            assert!(
                render(&format!("--path a {unset}")).unwrap_err().to_string().contains("unset"),
                "{unset}"
            );
        }

        for invalid in [
            "repo=u,path=a,revision=",
            "path=a",
            "repo=u",
            "repo=u,chart=c",
            "repo=u,path=a,branch=b",
            "repo",
        ] {
            assert!(invalid.parse::<Source>().is_err(), "{invalid}");
        }
    }
}
