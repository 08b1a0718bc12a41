//! Runs phases of `kubeadm init` that write into a scratch directory, or print what they would install.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use fault::{Context, Error};
use kubeadm::RunError;
use records::host_files::RUN_DIR;
use serde_json::Value;

use crate::Node;

const PHASE_TIMEOUT: Duration = Duration::from_mins(2);
const PULL_TIMEOUT: Duration = Duration::from_mins(15);

/// kubeadm with a scratch directory, which is removed at the end.
#[derive(Debug)]
pub struct DryRun<'a> {
    node: &'a Node,
    program: PathBuf,
    /// The scratch directory's path on the node.
    pub directory: String,
}

impl<'a> DryRun<'a> {
    /// Creates the scratch directory.
    pub fn new(node: &'a Node, program: &Path) -> fault::Result<Self> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        // A plan writes nothing outside /run.
        let directory = format!("{RUN_DIR}/kubeadm-{}-{number}", std::process::id());
        // A killed process may have had the same ID.
        let _ = fs::remove_dir_all(node.root.path(&directory));
        node.create_private_dir(&directory)?;
        Ok(Self { node, program: program.to_owned(), directory })
    }

    /// Runs a phase with `--dry-run`, which writes its files into the scratch directory.
    pub fn render(
        &self,
        phase: &[&str],
        documents: &[Value],
        variables: &[(String, String)],
    ) -> fault::Result<()> {
        let directory = ("KUBEADM_INIT_DRYRUN_DIR".to_owned(), self.directory.clone());
        self.run(&[phase, &["--dry-run"]].concat(), documents, &[variables, &[directory]].concat()).map(drop)
    }

    /// Reads a file that kubeadm has written into the scratch directory.
    pub fn read(&self, name: &str) -> fault::Result<String> {
        fs::read_to_string(self.node.root.path(&self.directory).join(name))
            .context(format!("reading kubeadm's {name}"))
    }

    /// Returns the objects that kubeadm would create for an add-on.
    pub fn addon(&self, name: &str, documents: &[Value]) -> fault::Result<Vec<Value>> {
        let (stdout, _) = self.run(&["addon", name, "--print-manifest"], documents, &[])?;
        // kubeadm names the patches that it applies before the first document.
        let manifests = stdout.find("---").map_or("", |start| &stdout[start..]);
        // A patched Deployment follows the marker without a line break.
        let objects = yaml::parse_all(&manifests.replace("---apiVersion", "---\napiVersion"))
            .map_err(|problems| Error::invalid_all(format!("reading kubeadm's {name}"), problems))?;
        Ok(objects.iter().map(|object| object.value.to_json()).collect())
    }

    /// Pulls the images that the node lacks, and returns the failures. Unlike `kubeadm config images pull`, the
    /// preflight phase accepts images that were imported without a registry.
    pub fn pull_images(&self, documents: &[Value]) -> fault::Result<Vec<String>> {
        let (_, stderr) = self.run(&["preflight", "--ignore-preflight-errors=all"], documents, &[])?;
        let failures = stderr.lines().filter_map(|line| line.trim().strip_prefix("[WARNING ImagePull]: "));
        Ok(failures.map(str::to_owned).collect())
    }

    /// Runs a phase of `kubeadm init` with these documents. Returns stdout and stderr.
    pub fn run(
        &self,
        phase: &[&str],
        documents: &[Value],
        variables: &[(String, String)],
    ) -> fault::Result<(String, String)> {
        // With --rootfs there is no /dev/stdin. The configuration has neither token nor certificate key.
        let config = format!("{}/kubeadm.yaml", self.directory);
        fs::write(self.node.root.path(&config), kubeadm::to_yaml_documents(documents))
            .context("writing kubeadm's configuration")?;

        let context = format!("running kubeadm init phase {}", phase.join(" "));
        let args = [&["init", "phase"], phase, &["--config", &config]].concat();
        let timeout = if phase[0] == "preflight" { PULL_TIMEOUT } else { PHASE_TIMEOUT };

        match self.node.kubeadm(&self.program, &args, timeout).run_with_env(variables) {
            // These phases need no server, so running them again cannot help.
            Err(error @ RunError::Failed(_)) if !matches!(phase[0], "upload-config" | "preflight") => {
                Err(error).invalid(context)
            }
            result => result.context(context),
        }
    }
}

impl Drop for DryRun<'_> {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(self.node.root.path(&self.directory));
    }
}
