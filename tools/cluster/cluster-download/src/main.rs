//! Downloads and verifies the signing keys and manifests that a cluster needs.
//!
//! cluster-up(1) runs it for what it lacks. Run it yourself for a site without internet:
//! it saves everything beside the document, and later runs use these files and need no
//! network. Take the document, its lock file and the directory to the site.
//!
//! ```sh
//! $ cluster-download platform.yaml
//! $ scp -r platform.yaml platform.lock platform.downloads site:
//! ```
//!
//! A file that the document names is used as it is:
//!
//! ```console
//! $ echo 'packages: {kubernetes: {key: kubernetes.asc}}' | cat platform.yaml - > own.yaml
//! $ cluster-download --only kubernetes-key own.yaml
//! {"record":"download","name":"kubernetes-key",[..]"verified_by":"document"}
//! ```
//!
//! # Downloads
//!
//! - kubernetes-key: the signing key of the Kubernetes packages, from their repository
//!   or its mirror
//! - docker-key: that of Docker's packages, if the document has `packages.docker` or
//!   `cluster.runtime`
//! - calico: the manifest of `cluster.cni.calico`. Without a patch number, it is the
//!   newest that this release knows
//! - addons: their manifests and charts. Charts need helm
//!
//! Packages and images are not among them: `cluster-up --mirror-list` names those. See `packages`, `cluster.registry_mirrors`
//! and `cluster.image_repository` in bareplane-platform(5).
//!
//! # Verification
//!
//! Every run compares each file, downloaded or saved, with the first of these that knows it:
//!
//! - document: `packages.*.fingerprints`, or an add-on's `sha256`
//! - bareplane: the fingerprints of Docker's keys, and the checksums of Calico's
//!   manifests from 3.29.0 to 3.33.1. A mirror may have a key of its own instead
//! - lock: what the lock file recorded
//! - first-use: none does. The file is accepted if it came over verified TLS, and is
//!   recorded in the lock file. Commit that file with the document
//!
//! Keys are compared by fingerprint, so a key whose expiry was extended passes. A saved
//! key that has expired is downloaded again. If that fails, or brings another key, the
//! saved one stays, and a message says what to do.
//!
//! A saved chart stays in use if its version is published again, with a warning. For that
//! it is compared with its repository, for at most 30 seconds in all, unless the add-on
//! has a `sha256`.
//!
//! # Files
//!
//! For `platform.yaml`: `platform.lock` and `platform.downloads/`, in its directory.
//!
//! # Exit status
//!
//! 0 all files are there; 1 a file is not the expected one, and was not saved; 2 invalid
//! arguments or document, or a file of the document is missing; 3 a download failed.
//! Each download is tried, whatever happens to the others.
//!
//! # Notes
//!
//! The proxy is that of `--proxy`, else `network.proxy`, else the environment's. Away from
//! the site, `--proxy none --mirror https://pkgs.k8s.io --docker-mirror https://download.docker.com`
//! saves upstream's keys for the site's mirrors.
//!
//! After a move to a mirror with another key, remove the saved key and its entry in the lock file.

// `artifact` lists what the document needs. `fetch` downloads it, `trust` verifies it, and `lock` remembers
// first uses.
mod artifact;
mod fetch;
mod lock;
mod trust;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Parser;
use cli::{Answer, Context, Error, Input, Out};
use cluster_records::{Download, Verification};
use http_options::{ProxyArgs, TlsArgs};
use records::Finding;

use crate::artifact::{Artifact, Kind, Source};
use crate::fetch::Fetcher;
use crate::lock::Lock;

const MAX_FILE_BYTES: u64 = 64 << 20;
/// The time for comparing all saved charts with their repositories, which a site's firewall may never answer for.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Parser)]
struct Args {
    /// Only these downloads [default: all that the document needs]
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    only: Vec<Kind>,
    /// Put new downloads into DIR, and write nothing beside the document
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Mirror of the package repositories [default: the document's]
    #[arg(long, value_name = "URL")]
    mirror: Option<String>,
    /// Mirror of Docker's repository, if it is not that of --mirror
    #[arg(long, value_name = "URL")]
    docker_mirror: Option<String>,
    /// Read the document's text from this copy; its paths stay relative to the original
    #[arg(long, value_name = "COPY")]
    snapshot: Option<Input>,
    #[command(flatten, next_help_heading = "Server options")]
    tls: TlsArgs,
    #[command(flatten)]
    proxy: ProxyArgs,
    /// The platform document
    #[arg(help_heading = None::<&str>)]
    file: PathBuf,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let input = args.snapshot.clone().unwrap_or_else(|| Input::File(args.file.clone()));
    let mut platform = input.parse_document(platform::parse)?;
    let document = std::path::absolute(&args.file).invalid("reading arguments")?;
    platform.resolve_paths(document.parent().unwrap_or(Path::new("/")));

    let saved = document.with_extension("downloads");
    let mut store = Store {
        fetcher: Fetcher::new(&platform, &args.tls, &args.proxy)?,
        lock: Lock::read(document.with_extension("lock"))?,
        target: std::path::absolute(args.out.as_ref().unwrap_or(&saved)).invalid("reading --out")?,
        saved,
        is_recording: args.out.is_none(),
        comparison_time_left: COMPARISON_TIMEOUT,
    };

    let mut answer = Answer::Yes;
    let mut errors = Vec::new();
    for artifact in artifact::list(&platform, args)? {
        match store.provide(&artifact) {
            Ok(Ok(download)) => out.emit(&download)?,
            Ok(Err(finding)) => answer = out.emit_findings([*finding])?,
            Err(error) => errors.push(error),
        }
    }

    // The lowest status wins: a wrong file (1) or an invalid document (2) must not pass for a missing network (3).
    errors.sort_by_key(|error| std::cmp::Reverse(error.status()));
    let last_error = if answer == Answer::Yes { errors.pop() } else { None };
    for error in &errors {
        cli::warn(error.to_string());
    }
    last_error.map_or(Ok(answer), Err)
}

/// The saved downloads of one document.
struct Store<'a> {
    fetcher: Fetcher<'a>,
    lock: Lock,
    /// The directory beside the document.
    saved: PathBuf,
    /// The directory for new downloads.
    target: PathBuf,
    /// Whether first uses are written to the lock file; not with `--out`.
    is_recording: bool,
    comparison_time_left: Duration,
}

impl Store<'_> {
    /// Returns the verified file of an artifact, or the finding that refuses it.
    fn provide(&mut self, artifact: &Artifact) -> cli::Result<Result<Download, Box<Finding>>> {
        let record = |path: &Path, content: &[u8], verified_by| Download {
            name: artifact.name.clone(),
            path: path.display().to_string(),
            source: artifact.source.to_string(),
            sha256: files::sha256_hex(content),
            verified_by,
        };

        let read =
            |path: &Path| files::read(path, MAX_FILE_BYTES).invalid(format!("reading {}", artifact.name));
        if let Source::File(path) = &artifact.source {
            let content = read(path)?;
            let identities = trust::identify(artifact, &content).unwrap_or_default();
            if artifact.is_key()
                && !artifact.pinned.is_empty()
                && !identities.iter().all(|found| artifact.pinned.contains(found))
            {
                cli::warn(format!(
                    "{}: its file has the key {}, not {}",
                    artifact.name,
                    identities.join(", "),
                    artifact.pinned.join(", ")
                ));
            }

            return Ok(Ok(record(path, &content, Verification::Document)));
        }

        let saved_path = self.saved.join(&artifact.file_name);
        let saved = if saved_path.exists() { Some(read(&saved_path)?) } else { None };
        let fetched = match &saved {
            None => Some(self.fetcher.fetch(artifact)?),
            Some(key) if artifact.is_key() && trust::has_expired(key) => self.renew_key(artifact),
            Some(_) => None,
        };
        let (content, path) = match &fetched {
            Some(fetched) => (&fetched.content[..], self.target.join(&artifact.file_name)),
            None => (saved.as_deref().unwrap_or_default(), saved_path),
        };

        let Some(identities) = trust::identify(artifact, content) else {
            let context = format!(
                "reading {}",
                fetched.as_ref().map_or(path.display().to_string(), |_| artifact.source.to_string())
            );
            let fail = if fetched.is_some() { Error::unavailable } else { Error::invalid };
            return Err(fail(context, "it is not an OpenPGP key"));
        };

        let is_authentic = fetched.as_ref().is_none_or(|fetched| fetched.is_authentic);
        let verified_by = match trust::verify(artifact, &identities, &self.lock, is_authentic) {
            Ok(verified_by) => verified_by,
            Err(mut finding) => {
                if fetched.is_none() {
                    finding.file(path.display().to_string()).fix("remove this file, and download it again");
                }
                return Ok(Err(finding));
            }
        };

        if verified_by == Verification::FirstUse && self.is_recording {
            self.lock.record(&artifact.lock_name, &identities)?;
            cli::info(format!(
                "{}: first use; recorded {} in {}",
                artifact.name,
                identities.join(", "),
                self.lock
            ));
        }

        if fetched.is_some() {
            let context = format!("writing {}", path.display());
            std::fs::create_dir_all(&self.target).context(&context)?;
            files::replace(&path, content, &files::Attributes::mode(0o644)).context(context)?;
        } else if artifact.pinned.is_empty() {
            self.compare_chart(artifact, &path, &files::sha256_hex(content));
        }
        Ok(Ok(record(&path, content, verified_by)))
    }

    /// Warns if a saved chart was published again under its version. The saved one stays in use.
    fn compare_chart(&mut self, artifact: &Artifact, path: &Path, saved_checksum: &str) {
        let Source::Chart { name, repo, version } = &artifact.source else { return };
        let started_at = Instant::now();
        let published = self.fetcher.pull_chart(name, repo.as_deref(), version, self.comparison_time_left);
        self.comparison_time_left = self.comparison_time_left.saturating_sub(started_at.elapsed());

        match published {
            Ok(chart) if files::sha256_hex(&chart.content) == saved_checksum => {}
            Ok(_) => cli::warn_with_hint(
                format!(
                    "{}: the repository now has another chart as {version}; the saved one is used",
                    artifact.name
                ),
                format!(
                    "to take the new one, remove {} and its entry in {}; to keep this one, give the add-on `sha256: {saved_checksum}`",
                    path.display(),
                    self.lock
                ),
            ),
            Err(error) => {
                cli::info(format!(
                    "{}: the saved chart is used, and could not be compared with its repository",
                    artifact.name
                ));
                cli::verbose(error.to_string());
            }
        }
    }

    /// Downloads a key whose saved copy has expired. A running cluster needs no valid key, so a failure is only a
    /// warning here; repo-setup refuses to install the saved one.
    fn renew_key(&self, artifact: &Artifact) -> Option<fetch::Fetched> {
        let warn = |reason: &str, hint: &str| {
            cli::warn_with_hint(
                format!("the saved {} has expired, and is not renewed: {reason}", artifact.name),
                hint,
            );
        };

        let hint = "run cluster-download where there is internet, and copy its files beside the document";
        let fetched =
            self.fetcher.fetch(artifact).inspect_err(|error| warn(&error.to_string(), hint)).ok()?;
        let Some(fingerprints) = trust::identify(artifact, &fetched.content) else {
            warn("the download is not an OpenPGP key", hint);
            return None;
        };
        if let Err(finding) = trust::verify(artifact, &fingerprints, &self.lock, fetched.is_authentic) {
            warn(
                &format!("{}: {}", finding.why, fingerprints.join(", ")),
                finding.fix.as_deref().unwrap_or(hint),
            );
            return None;
        }

        Some(fetched)
    }
}
