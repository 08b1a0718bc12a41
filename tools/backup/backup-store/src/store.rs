//! A bucket or a directory, in which a file appears whole or not at all.

use std::fs::{self, File};
use std::io::{self, Seek};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cli::{Context, Error, Result};
use cluster_records::StoredBackup;
use files::{AtomicFile, Attributes};
use http_client::Trust;
use platform::{Login, Offsite};
use process::StopSignal;

use crate::{StoreArgs, name};

const MAX_ATTEMPTS: u32 = 6;
/// Enough for a part of 16 MiB at half a megabit a second.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) enum Store {
    Bucket(Box<aws::s3::Bucket>),
    Directory(PathBuf),
}

impl Store {
    pub(crate) fn open(offsite: &Offsite, login: Option<&Login>, args: &StoreArgs) -> Result<Self> {
        let Some((location, login)) = offsite.url.strip_prefix("s3://").zip(login) else {
            return Ok(Self::Directory(offsite.url.clone().into()));
        };

        let context = "reading logins.backup";
        let secret_key = read_secret_key(login)?;
        let keys =
            aws::CredentialsProvider::from_keys(login.user.as_deref().unwrap_or_default(), &secret_key);
        let mut http = args.tls.client_options(&args.proxy)?;
        http.connect_timeout = Some(CONNECT_TIMEOUT);

        if !args.tls.has_trust()
            && let Some(path) = &login.ca_file
        {
            http.trust = Trust::ca_file(path.as_ref()).context(context)?;
        }

        let endpoint = offsite.endpoint.clone();
        let aws = aws::Options {
            endpoint,
            http,
            request_timeout: REQUEST_TIMEOUT,
            ..aws::Options::new(keys, &offsite.region)
        };

        let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
        let bucket =
            aws::s3::Bucket::new(location, aws::s3::Options { aws, max_attempts: MAX_ATTEMPTS, stop });
        Ok(Self::Bucket(Box::new(bucket.context("reading cluster.backup.offsite")?)))
    }

    /// Returns the backups of a cluster, oldest first.
    pub(crate) fn list(&self, cluster: &str) -> Result<Vec<StoredBackup>> {
        let mut files = match self {
            Self::Bucket(bucket) => bucket.list(&format!("{cluster}_")).context("listing the backups")?,
            Self::Directory(path) => list_directory(path).context(format!("reading {}", path.display()))?,
        };
        files.sort();
        Ok(files
            .iter()
            .filter_map(|(name, bytes)| name::parse(name, *bytes))
            .filter(|backup| backup.cluster == cluster)
            .collect())
    }

    /// Opens a backup. That of a bucket is downloaded to a temporary file in `temp_dir`.
    pub(crate) fn read(&self, backup: &StoredBackup, temp_dir: &Path) -> Result<File> {
        let context = format!("reading {}", backup.name);
        match self {
            Self::Directory(path) => File::open(path.join(&backup.name)).context(context),
            Self::Bucket(bucket) => {
                let mut file = tempfile::tempfile_in(temp_dir).context(&context)?;
                if !bucket.download(&backup.name, backup.size_bytes, &file).context(&context)? {
                    return Err(Error::unavailable(context, "it is not in the store"));
                }
                file.rewind().map(|()| file).context(context)
            }
        }
    }

    pub(crate) fn write(&self, name: &str, mut content: &File) -> Result<()> {
        let context = format!("storing {name}");
        match self {
            Self::Bucket(bucket) => bucket.upload(content, name).map(drop).context(context),
            Self::Directory(path) => {
                // It is encrypted, and the operator who restores it is not root.
                let target =
                    AtomicFile::create(&path.join(name), &Attributes::mode(0o644)).context(&context)?;
                content
                    .rewind()
                    .and_then(|()| io::copy(&mut content, &mut target.file()))
                    .context(&context)?;
                target.commit().context(context)
            }
        }
    }

    /// Reads a file of a few bytes; `None` if there is none.
    pub(crate) fn read_small(&self, name: &str) -> Result<Option<Vec<u8>>> {
        let context = format!("reading {name}");
        match self {
            Self::Bucket(bucket) => bucket.read_object(name).context(context),
            Self::Directory(path) => match fs::read(path.join(name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                result => result.map(Some).context(context),
            },
        }
    }

    /// Writes or replaces an encrypted file of a few bytes.
    pub(crate) fn write_small(&self, name: &str, content: &[u8]) -> Result<()> {
        let context = format!("storing {name}");
        match self {
            Self::Bucket(bucket) => bucket.replace(name, content).context(context),
            Self::Directory(path) => {
                files::replace(&path.join(name), content, &Attributes::mode(0o644)).context(context)
            }
        }
    }

    /// Returns the names of the directories in `parent`, which need not exist.
    pub(crate) fn list_directories(&self, parent: &str) -> Result<Vec<String>> {
        let context = format!("listing {parent}");
        let root = match self {
            Self::Bucket(bucket) => return bucket.list_directories(&format!("{parent}/")).context(context),
            Self::Directory(root) => root,
        };

        let directory = root.join(parent);
        if root.is_dir() && !directory.try_exists().context(&context)? {
            return Ok(Vec::new());
        }

        let entries = list_directory(&directory).context(context)?;
        Ok(entries.into_iter().map(|(name, _)| name).filter(|name| directory.join(name).is_dir()).collect())
    }

    pub(crate) fn remove(&self, name: &str) -> Result<()> {
        let context = format!("deleting {name}");
        match self {
            Self::Bucket(bucket) => bucket.remove(name).context(context),
            Self::Directory(path) => files::remove(&path.join(name)).context(context),
        }
    }
}

/// Fails if a directory is on the disk of `/` or of `local_dir`, as it is when its share is not mounted.
pub(crate) fn require_mount(path: &Path, local_dir: &Path) -> Result<()> {
    let context = format!("writing to {}", path.display());
    // The dot makes an automounter act.
    let device = |path: &Path| path.join(".").metadata().map(|metadata| metadata.dev()).unavailable(&context);
    if [device(Path::new("/"))?, device(local_dir)?].contains(&device(path)?) {
        return Err(
            Error::unavailable(context, "it is on this machine's own disk").hint("mount the share there")
        );
    }
    Ok(())
}

pub(crate) fn read_secret_key(login: &Login) -> Result<String> {
    let source = login.secret().unwrap_or_default().parse::<fault::SecretRef>();
    cli::read_secret(&source.map_err(|reason| Error::invalid("reading the store's login", reason))?)
}

/// Skips the files that another control plane renames or deletes meanwhile.
fn list_directory(path: &Path) -> io::Result<Vec<(String, u64)>> {
    let entries = fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()?;
    Ok(entries
        .iter()
        .filter_map(|entry| Some((entry.file_name().into_string().ok()?, entry.metadata().ok()?.len())))
        .collect())
}
