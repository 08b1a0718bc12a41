//! The repositories of the nodes, and their passwords.
//!
//! Each node makes up the password of its own repository, `CLUSTER.volumes/NODE/ID`. The store has that password only
//! encrypted to the site's public keys, as `password.age` in the repository. A new machine gets a new ID.

use std::fs::{self, DirBuilder};
use std::io::Read;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use cli::{Context, Error, Result};
use files::Attributes;
use platform::{Offsite, Platform};
use records::Finding;
use serde::{Deserialize, Serialize};

use super::child::Abort;
use super::random_hex;
use super::restic::{Access, Restic};
use super::schedule::now_s;
use super::state::State;
use crate::encryption::{Identities, Recipients};
use crate::store::{self, Store};

const SEALED_PASSWORD: &str = "password.age";

/// A node's own repository.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Key {
    /// NODE/ID.
    repository: String,
    password: String,
    /// The hash of the public keys to which the store's copy is encrypted.
    sealed_for: String,
}

/// The store of a platform's volumes.
pub(crate) struct Vault<'a> {
    pub(crate) platform: &'a Platform,
    pub(crate) offsite: &'a Offsite,
    pub(crate) store: &'a Store,
}

impl Vault<'_> {
    fn directory(&self) -> String {
        format!("{}.volumes", self.platform.cluster.name)
    }

    fn path(&self, repository: &str, file: &str) -> String {
        format!("{}/{repository}/{file}", self.directory())
    }

    /// Opens this node's repository, or creates one. On return, the store has its password for the present keys.
    pub(crate) fn open_own(&self, host: &str, state: &mut State, abort: Abort) -> Result<Restic> {
        if let Store::Directory(path) = self.store {
            let own_directory = path.join(self.directory()).join(host);
            let existing = if own_directory.is_dir() { &own_directory } else { path };
            store::require_mount(existing, Path::new("/var/lib"))?;
        }

        let mut key = match state.key.clone() {
            Some(key) if self.store.read_small(&self.path(&key.repository, "config"))?.is_some() => key,
            lost => self.create(host, lost.is_some(), state, abort)?,
        };
        state.key = Some(key.clone());

        let recipients = Recipients::read(&self.offsite.recipients_file)?;
        let sealed_path = self.path(&key.repository, SEALED_PASSWORD);
        if key.sealed_for != recipients.sha256 || self.store.read_small(&sealed_path)?.is_none() {
            self.seal(&sealed_path, &key.password, &recipients)?;
            key.sealed_for.clone_from(&recipients.sha256);
            state.key = Some(key.clone());
            state.save()?;
        }
        Restic::as_owner(self.access(&key.repository, &key.password)?)
    }

    fn create(&self, host: &str, was_lost: bool, state: &mut State, abort: Abort) -> Result<Key> {
        if was_lost {
            cli::warn("the store no longer has this node's repository; a new one is created");
            state.report.claims.clear();
            state.report.repository_lost_at = Some(now_s());
        }

        let repository = format!("{host}/{}", random_hex(6)?);
        let key = Key { repository, password: random_hex(32)?, sealed_for: String::new() };
        let restic = Restic::as_owner(self.access(&key.repository, &key.password)?)?;
        match self.store {
            Store::Bucket(_) => self.upload_empty_repository(&restic, abort)?,
            Store::Directory(root) => {
                let path = root.join(self.path(&key.repository, ""));
                // The operator, who is not root, must be able to read the password.
                let created = DirBuilder::new().recursive(true).mode(0o755).create(&path);
                created.context(format!("creating {}", path.display()))?;
                restic.init(&path, abort)?;
            }
        }

        Ok(key)
    }

    /// To create a repository in a bucket itself, restic 0.14 needs the right to list the whole bucket.
    fn upload_empty_repository(&self, restic: &Restic, abort: Abort) -> Result<()> {
        let context = "creating the repository";
        let local = tempfile::tempdir().context(context)?;
        restic.init(local.path(), abort)?;

        let mut names = Vec::new();
        for entry in fs::read_dir(local.path().join("keys")).context(context)? {
            names.push(format!("keys/{}", entry.context(context)?.file_name().display()));
        }

        names.push("config".to_owned());

        for name in names {
            let content = fs::read(local.path().join(&name)).context(context)?;
            self.store.write_small(&self.path(restic.repository(), &name), &content)?;
        }
        Ok(())
    }

    fn seal(&self, path: &str, password: &str, recipients: &Recipients) -> Result<()> {
        let mut sealed = Vec::new();
        recipients.encrypt(password.as_bytes(), &mut sealed).context("encrypting the password")?;
        self.store.write_small(path, &sealed)?;

        let copy = self.store.read_small(path)?.unwrap_or_default();
        if unseal(&copy, &recipients.verifier).ok().as_deref() == Some(password) {
            return Ok(());
        }
        Err(Error::unavailable(format!("verifying {path}"), "the store returns other content"))
    }

    /// Writes a line for each repository that the private keys open. Returns a finding for each of the others.
    pub(crate) fn fetch_keys(&self, identities: &Identities, target: &Path) -> Result<Vec<Finding>> {
        let mut lines = String::new();
        let mut errors = Vec::new();
        for host in self.store.list_directories(&self.directory())? {
            for id in self.store.list_directories(&format!("{}/{host}", self.directory()))? {
                let repository = format!("{host}/{id}");
                // A node backs nothing up before it has stored this.
                let Some(sealed) = self.store.read_small(&self.path(&repository, SEALED_PASSWORD))? else {
                    continue;
                };

                match unseal(&sealed, identities) {
                    Ok(password) => {
                        lines += &format!("{}\n", serde_json::json!(self.access(&repository, &password)?));
                    }
                    Err(reason) => {
                        let error =
                            Error::invalid(format!("decrypting the password of {repository}"), reason);
                        errors.push((repository, error));
                    }
                }
            }
        }

        if lines.is_empty() && !errors.is_empty() {
            return Err(errors.remove(0).1);
        }

        files::replace(target, lines.as_bytes(), &Attributes::mode(0o600)).context("saving the keys")?;
        Ok(errors.iter().map(|(repository, error)| super::inspect::unreadable(repository, error)).collect())
    }

    /// Uses the login of the repository's own node, so that a restore lends no more than it must.
    fn access(&self, repository: &str, password: &str) -> Result<Access> {
        let mut environment = vec![("RESTIC_PASSWORD", password.to_owned())];
        let mut ca = None;
        let path = format!("{}/{repository}", self.directory());

        let host = repository.split('/').next().unwrap_or_default();
        if let Some(bucket) = self.offsite.url.strip_prefix("s3://")
            && let Some(login) = self.platform.volume_login(host)
        {
            let amazon = format!("https://s3.{}.amazonaws.com", self.offsite.region);
            let endpoint = self.offsite.endpoint.as_deref().unwrap_or(&amazon).trim_end_matches('/');
            environment.extend([
                ("RESTIC_REPOSITORY", format!("s3:{endpoint}/{}/{path}", bucket.trim_end_matches('/'))),
                ("AWS_DEFAULT_REGION", self.offsite.region.clone()),
                ("AWS_ACCESS_KEY_ID", login.user.clone().unwrap_or_default()),
                ("AWS_SECRET_ACCESS_KEY", store::read_secret_key(&login)?),
            ]);
            if let Some(file) = &login.ca_file {
                ca = Some(pki::x509::Bundle::read(file.as_ref()).context("reading the store's CA")?.to_pem());
            }
        } else {
            environment.push(("RESTIC_REPOSITORY", format!("{}/{path}", self.offsite.url)));
        }

        if let Some(proxy) = &self.platform.network.proxy {
            environment.extend([
                ("HTTP_PROXY", proxy.url.clone()),
                ("HTTPS_PROXY", proxy.url.clone()),
                ("NO_PROXY", self.platform.no_proxy().join(",")),
            ]);
        }

        let environment = environment.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        Ok(Access { repository: repository.to_owned(), environment, ca })
    }
}

fn unseal(sealed: &[u8], identities: &Identities) -> std::result::Result<String, String> {
    let mut password = String::new();
    let mut content = identities.decrypt(sealed).map_err(|error| error.to_string())?;
    content.read_to_string(&mut password).map_err(|error| error.to_string())?;
    Ok(password)
}
