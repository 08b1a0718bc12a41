//! Reads certificates from directories, files, kubeconfigs and TLS servers.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::thread;
use std::time::Instant;

use cli::{Context, Error, HostPort};
use connection::probe::{Cause, Failure, Phase, Target, Trust};
use fault::Fault;
use pki::x509::{Certificate, CertificateSource, parse_certificates};

use crate::static_pods::{self, FileInUse};
use crate::superseded::Replacements;

/// A path or server given on the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Path(PathBuf),
    Server(HostPort),
}

impl FromStr for Source {
    type Err = !;

    /// Parses `HOST:PORT` as a server unless such a path exists; any other text is a path.
    fn from_str(text: &str) -> Result<Self, !> {
        Ok(match text.parse() {
            Ok(server) if !Path::new(text).exists() => Self::Server(server),
            _ => Self::Path(text.into()),
        })
    }
}

/// A certificate chain, and the file or server it came from.
#[derive(Clone, Debug)]
pub(crate) struct ChainEntry {
    /// The file path or `HOST:PORT`, as shown in records.
    pub(crate) source: String,
    pub(crate) origin: Origin,
    /// Index of the command-line source. A certificate's CA is expected in the same source.
    pub(crate) source_index: usize,
    /// The certificates, leaf first. Never empty.
    pub(crate) chain: Vec<Certificate>,
}

/// The kind of source that a certificate chain was read from: a file, a kubeconfig or a TLS server.
#[derive(Clone, Debug)]
pub(crate) enum Origin {
    /// A certificate file, with its target if it is a symbolic link.
    File { path: PathBuf, link_target: Option<PathBuf> },
    /// A field of a kubeconfig, with its line number.
    Kubeconfig { path: PathBuf, field: String, line: u32 },
    /// A server's TLS handshake.
    Server(HostPort),
}

/// The certificate chains and errors collected from all files and servers.
#[derive(Debug, Default)]
pub(crate) struct Scan {
    pub(crate) chains: Vec<ChainEntry>,
    /// Unused copies that a directory scan found, each with the source of its replacement.
    pub(crate) superseded: Vec<(ChainEntry, String)>,
    /// The scanned files that static pods present.
    pub(crate) files_in_use: Vec<FileInUse>,
    /// The `--file` path and its certificate, which every server should present.
    pub(crate) expected_certificate: Option<(PathBuf, Certificate)>,
    /// Servers that did not respond, each with the failure.
    pub(crate) unreachable: Vec<(HostPort, Failure)>,
    /// Error messages for sources that are unreadable or invalid.
    pub(crate) errors: Vec<String>,
}

/// Size limit for an input file; far above any real certificate or kubeconfig.
const MAX_FILE_BYTES: u64 = 1 << 20;
const MAX_DIRECTORY_DEPTH: usize = 8;
/// Extensions of the files that a directory scan reads.
const SCANNED_EXTENSIONS: [&str; 5] = ["crt", "pem", "cer", "conf", "kubeconfig"];
/// Certificate directories of a kubeadm node, scanned if no source is given.
const DEFAULT_DIRECTORIES: [&str; 2] = ["/etc/kubernetes", "/var/lib/kubelet/pki"];

impl Scan {
    /// Reads all sources. Servers are contacted concurrently.
    ///
    /// # Errors
    /// Fails if there is no source to scan, or `expected` cannot be read.
    pub(crate) fn collect(
        sources: &[Source],
        expected: Option<&Path>,
        deadline: Instant,
    ) -> cli::Result<Self> {
        let default_sources: Vec<_> =
            DEFAULT_DIRECTORIES.iter().map(Path::new).filter(|path| path.exists()).collect();
        let default_sources: Vec<_> =
            default_sources.iter().map(|path| Source::Path((*path).to_owned())).collect();
        let sources = if sources.is_empty() { &default_sources } else { sources };
        if sources.is_empty() {
            let reason = format!("found none of {}", DEFAULT_DIRECTORIES.join(" nor "));
            return Err(
                Error::invalid("looking for certificates", reason).hint("name folders, files or HOST:PORT")
            );
        }

        let mut scan = Self::default();
        if let Some(path) = expected {
            let certificates =
                pki::x509::read_file(path, parse_certificates).context("reading what servers should show")?;
            let leaf = certificates.into_iter().next();
            scan.expected_certificate = leaf.map(|leaf| (path.to_owned(), leaf));
        }

        let mut servers = Vec::new();
        for (source_index, source) in sources.iter().enumerate() {
            match source {
                Source::Server(server) => servers.push((source_index, server)),
                Source::Path(path) if path.is_dir() => {
                    let count_before = scan.chains.len();
                    scan.scan_directory(path, source_index, 0);
                    if scan.chains.len() == count_before && scan.errors.is_empty() {
                        scan.errors.push(format!("{}: no certificate in it", path.display()));
                    }
                }
                Source::Path(path) => scan.scan_file(path, source_index, true),
            }
        }

        scan.files_in_use = static_pods::files_in_use(&scan.chains);
        scan.separate_superseded(sources);
        scan.scan_servers(&servers, deadline);
        Ok(scan)
    }

    /// Moves unused copies from `chains` to `superseded`. A file that was named explicitly, or that a static pod
    /// presents, is in use.
    fn separate_superseded(&mut self, sources: &[Source]) {
        let index = Replacements::new(&self.chains);
        let find_replacement = |entry: &ChainEntry| {
            let is_from_directory =
                matches!(&sources[entry.source_index], Source::Path(path) if path.is_dir());
            if !is_from_directory || self.files_in_use.iter().any(|file| file.source == entry.source) {
                return None;
            }
            index.find(entry).map(|replacement| replacement.source.clone())
        };

        let replacements: Vec<_> = self.chains.iter().map(find_replacement).collect();
        for (entry, replacement) in std::mem::take(&mut self.chains).into_iter().zip(replacements) {
            match replacement {
                Some(replacement) => self.superseded.push((entry, replacement)),
                None => self.chains.push(entry),
            }
        }
    }

    fn scan_directory(&mut self, directory: &Path, source_index: usize, depth: usize) {
        let entries = match fs::read_dir(directory) {
            Ok(entries) => entries.flatten().map(|entry| entry.path()).collect::<BTreeSet<_>>(),
            Err(error) => {
                return self.errors.push(format!("{}: {}", directory.display(), error_message(error)));
            }
        };

        let file_name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let rotated_prefixes: Vec<_> = entries
            .iter()
            .filter_map(|path| file_name(path).strip_suffix("-current.pem").map(|stem| format!("{stem}-")))
            .collect();

        for path in &entries {
            let file_name = file_name(path);
            let is_old_version =
                |stem: &String| file_name.starts_with(stem) && !file_name.ends_with("-current.pem");
            let extension = path.extension().unwrap_or_default().to_string_lossy().into_owned();
            if path.is_dir() && !path.is_symlink() && depth < MAX_DIRECTORY_DEPTH {
                self.scan_directory(path, source_index, depth + 1);
            } else if SCANNED_EXTENSIONS.contains(&extension.as_str())
                && !rotated_prefixes.iter().any(is_old_version)
                && path.is_file()
            {
                self.scan_file(path, source_index, false);
            }
        }
    }

    /// Reads a certificate file or kubeconfig. Other kinds of file are skipped unless they were named
    /// explicitly.
    fn scan_file(&mut self, path: &Path, source_index: usize, is_explicit: bool) {
        let source = path.display().to_string();
        let file_bytes = match read_file(path) {
            Ok(file_bytes) => file_bytes,
            Err(reason) => return self.errors.push(reason),
        };
        let file_text = String::from_utf8_lossy(&file_bytes);
        let has_config_extension =
            path.extension().is_some_and(|extension| extension == "conf" || extension == "kubeconfig");

        if file_text.contains("-----BEGIN ")
            || !(has_config_extension || is_explicit && file_text.contains("clusters"))
        {
            // PEM files can also hold keys, signing requests or parameters.
            let is_other_pem =
                file_text.contains("-----BEGIN ") && !file_text.contains("-----BEGIN CERTIFICATE-----");
            match parse_certificates(&file_bytes) {
                Ok(chain) => {
                    let link_target = if path.is_symlink() { fs::canonicalize(path).ok() } else { None };
                    let origin = Origin::File { path: path.to_owned(), link_target };
                    self.chains.push(ChainEntry { source, origin, source_index, chain });
                }
                Err(_) if is_other_pem && !is_explicit => {}
                Err(error) => {
                    let error = error.in_file(path);
                    let hint = error.hint().map_or_default(|hint| format!("; {hint}"));
                    self.errors.push(format!("{error}{hint}"));
                }
            }
        } else if is_explicit || file_text.contains("clusters") {
            match pki::x509::kubeconfig_certificates(&file_text) {
                Ok(entries) => {
                    for entry in entries {
                        self.add_kubeconfig_entry(path, entry, source_index);
                    }
                }
                Err(problems) => {
                    self.errors.extend(problems.iter().map(|problem| format!("{source}: {problem}")));
                }
            }
        }
    }

    fn add_kubeconfig_entry(
        &mut self,
        kubeconfig: &Path,
        entry: pki::x509::KubeconfigEntry,
        source_index: usize,
    ) {
        let source = kubeconfig.display().to_string();
        let chain = match entry.source {
            CertificateSource::Embedded(chain) => chain,
            CertificateSource::File(file) => {
                let path = kubeconfig.parent().unwrap_or(Path::new("")).join(&file);
                let chain = read_file(&path)
                    .and_then(|pem| parse_certificates(&pem).map_err(|error| error.to_string()));
                match chain {
                    Ok(chain) => chain,
                    Err(reason) => {
                        let location = format!("{source}: line {}: {}", entry.line, entry.field);
                        return self.errors.push(format!("{location}: {reason}"));
                    }
                }
            }
        };
        let origin = Origin::Kubeconfig { path: kubeconfig.to_owned(), field: entry.field, line: entry.line };
        self.chains.push(ChainEntry { source, origin, source_index, chain });
    }

    fn scan_servers(&mut self, servers: &[(usize, &HostPort)], deadline: Instant) {
        let fetch_results: Vec<_> = thread::scope(|scope| {
            let handles =
                servers.iter().map(|(_, server)| scope.spawn(move || fetch_chain(server, deadline)));
            // Collect first, so that all threads start before the first one is joined.
            handles.collect::<Vec<_>>().into_iter().map(thread::ScopedJoinHandle::join).collect()
        });
        for ((source_index, server), result) in servers.iter().zip(fetch_results) {
            let source = server.to_string();
            let origin = Origin::Server((*server).clone());
            match result.unwrap_or_else(|_| Err(FetchError::Invalid("no certificate found".into()))) {
                Ok(chain) => {
                    self.chains.push(ChainEntry { source, origin, source_index: *source_index, chain });
                }
                Err(FetchError::Unreachable(failure)) => self.unreachable.push(((*server).clone(), failure)),
                Err(FetchError::Invalid(reason)) => self.errors.push(format!("{server}: {reason}")),
            }
        }
    }
}

/// Failure to get a server's certificate chain.
enum FetchError {
    /// The server did not respond; a retry may succeed.
    Unreachable(Failure),
    /// A permanent error, such as a port without TLS.
    Invalid(String),
}

/// Connects to a server without verifying it, and returns the chain it presents.
fn fetch_chain(server: &HostPort, deadline: Instant) -> Result<Vec<Certificate>, FetchError> {
    let invalid_error = |cause: &dyn std::error::Error| FetchError::Invalid(cause.to_string());
    let url = format!("https://{server}/");
    let target = Target::new(&url, &Trust::Insecure, None, deadline).map_err(|error| match error {
        connection::probe::Error::Resolve { ref source, .. } => FetchError::Unreachable(Failure {
            cause: Cause::Other,
            message: format!("cannot resolve the name: {}", error_message(source)),
        }),
        error => invalid_error(&error),
    })?;

    let chain =
        target.certificate_chain(deadline).map_err(|(phase, failure)| match (phase, failure.cause) {
            (Phase::Tls, Cause::Tls | Cause::Other) => FetchError::Invalid(format!("no TLS: {failure}")),
            _ => FetchError::Unreachable(Failure { cause: failure.cause, message: error_message(failure) }),
        })?;
    let chain: Result<Vec<_>, _> = chain.iter().map(|der| Certificate::from_der(der)).collect();
    match chain.map_err(|error| invalid_error(&error))? {
        empty if empty.is_empty() => Err(FetchError::Invalid("the server presents no certificate".into())),
        chain => Ok(chain),
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    files::read(path, MAX_FILE_BYTES).map_err(error_message)
}

/// Formats an error the way `cli::Error` formats its cause.
fn error_message(error: impl std::error::Error) -> String {
    Err::<(), _>(error).invalid("").map_or_else(|error| error.to_string(), |()| String::new())
}
