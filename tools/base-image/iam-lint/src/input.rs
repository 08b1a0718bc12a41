//! Finds and reads the policy files. Every file is either checked or named.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use cli::{Context, Error, Input};
use iam::PolicyFile;
use records::{Finding, Severity};

use crate::rules;

const MAX_FILE_BYTES: u64 = 256 << 20;

/// The extensions of the files that are read in a directory. A file without an extension is read too.
const POLICY_EXTENSIONS: [&str; 7] = ["json", "yaml", "yml", "template", "cfn", "policy", "tfstate"];
/// The extensions of files from which another program makes policies.
const SOURCE_EXTENSIONS: [&str; 7] = ["tf", "hcl", "tfplan", "tftpl", "tpl", "tmpl", "j2"];
/// Directories of other tools, which are skipped as a whole.
const FOREIGN_DIRECTORIES: [&str; 3] = [".git", ".terraform", "node_modules"];

/// The policies parsed from one file.
pub(crate) struct InputFile {
    pub(crate) name: String,
    pub(crate) policy_file: PolicyFile,
}

/// The result of reading all arguments.
#[derive(Default)]
pub(crate) struct Inputs {
    pub(crate) files: Vec<InputFile>,
    /// Findings for the arguments and files whose policies could not be checked.
    pub(crate) findings: Vec<Finding>,
    /// The errors of invalid or unreadable files.
    pub(crate) errors: Vec<Error>,
    /// The files that need Terraform or another program to make their policies.
    sources: Vec<String>,
}

impl Inputs {
    /// Reads files, directories and glob patterns. An unreadable file does not stop the others.
    pub(crate) fn read(patterns: &[String]) -> cli::Result<Self> {
        let mut inputs = Self::default();
        // Whether each file has a policy or an error. A file is read once, even if several patterns match it.
        let mut results = BTreeMap::new();
        for pattern in patterns {
            let mut has_match = false;
            for path in expand(pattern)? {
                let is_in_directory = path.is_dir();
                let mut files = Vec::new();
                inputs.collect_files(path, &mut files, &mut BTreeSet::new());
                for file in files {
                    has_match |= *results
                        .entry(file)
                        .or_insert_with_key(|file| inputs.read_file(file, is_in_directory));
                }
            }

            if !has_match {
                let rule = records::Rule::new("iam-lint", "missing", Severity::Unknown, "");
                inputs.findings.push(rule.unknown(pattern, "it matches no policy"));
            }
        }

        inputs.files.sort_by(|a, b| a.name.cmp(&b.name));
        inputs.report_sources();
        Ok(inputs)
    }

    /// Appends `path` or, for a directory, the files below it. `visited` stops loops of symbolic links.
    fn collect_files(&mut self, path: PathBuf, files: &mut Vec<PathBuf>, visited: &mut BTreeSet<PathBuf>) {
        if !path.is_dir() {
            return files.push(path);
        }
        if !visited.insert(fs::canonicalize(&path).unwrap_or_else(|_| path.clone())) {
            return;
        }

        let children =
            fs::read_dir(&path).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let children: BTreeSet<_> = match children.context(format!("reading {}", path.display())) {
            Ok(children) => children,
            Err(error) => return self.errors.push(error),
        };

        for child in children {
            if FOREIGN_DIRECTORIES.iter().any(|name| child.ends_with(name)) {
                skip(&child.display().to_string(), "a directory of another tool");
            } else {
                self.collect_files(child, files, visited);
            }
        }
    }

    /// Returns whether the file has a policy or an error.
    fn read_file(&mut self, path: &Path, is_in_directory: bool) -> bool {
        let input = if path == Path::new("-") { Input::Stdin } else { Input::File(path.to_owned()) };
        let name = input.to_string();
        let context = format!("reading {name}");
        let extension = path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
        let is_source = SOURCE_EXTENSIONS.contains(&&*extension);
        let is_policy_format = POLICY_EXTENSIONS.contains(&&*extension);
        let has_other_extension = !is_source && !extension.is_empty();
        if is_in_directory && !is_policy_format && (has_other_extension || !path.is_file()) {
            return skip(&name, "not JSON or YAML");
        }

        let is_binary_plan = extension == "tfplan" || path.ends_with("tfplan");
        let text = match input.read_text(MAX_FILE_BYTES) {
            Ok(text) => text,
            Err(_) if is_binary_plan && path.is_file() => {
                self.sources.push(name);
                return true;
            }
            Err(_) if is_in_directory && !is_policy_format && fs::File::open(path).is_ok() => {
                return skip(&name, "not text");
            }
            Err(error) => {
                self.errors.push(error);
                return true;
            }
        };

        // A directory may hold chart templates and other files that are not meant to be valid.
        let must_be_valid =
            !is_in_directory || extension == "json" || is_policy_format && mentions_policy(&text);
        match iam::find_policies(&text) {
            Ok(policy_file) => self.files.push(InputFile { name, policy_file }),
            Err(_) if is_source && mentions_policy(&text) => self.sources.push(name),
            Err(_) if must_be_valid && text.trim().is_empty() => {
                self.errors.push(Error::invalid(context, "it is empty"));
            }
            Err(error) if must_be_valid && !is_source && !matches!(error, iam::Error::NoPolicy) => {
                self.errors.push(Error::invalid(context, error));
            }
            Err(_) => return skip(&name, "no policy in it"),
        }

        true
    }

    /// Reports the files that another program must render, unless a plan or state stands for them.
    fn report_sources(&mut self) {
        let has_terraform_output = self.files.iter().any(|file| file.policy_file.is_terraform);
        for name in &self.sources {
            if has_terraform_output {
                skip(name, "the Terraform plan or state is checked instead");
            } else {
                let finding = rules::UNRENDERED_SOURCE
                    .unknown(name, "its policies can be read only once they are rendered");
                self.findings.push(Finding { file: Some(name.clone()), ..finding });
            }
        }
    }
}

/// Names a file that is left out. Returns false, for "no policy".
fn skip(name: &str, reason: &str) -> bool {
    cli::warn(format!("skipping {name}: {reason}"));
    false
}

fn mentions_policy(text: &str) -> bool {
    ["2012-10-17", "aws_iam_", "AWS::IAM::"].iter().any(|marker| text.contains(marker))
        || text.contains("Statement") && text.contains("Effect")
}

/// An existing path is taken literally, even if it contains glob characters.
fn expand(pattern: &str) -> cli::Result<Vec<PathBuf>> {
    if pattern == "-" || Path::new(pattern).exists() {
        return Ok(vec![pattern.into()]);
    }
    Ok(glob::glob(pattern).invalid(format!("reading the pattern {pattern}"))?.flatten().collect())
}
