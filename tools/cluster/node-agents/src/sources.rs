//! Reads the secrets and files that the document names, from their own places or from a staged copy.

use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use cli::{Context, Error, Input, Result};
use fault::SecretRef;
use files::Attributes;
use platform::{Login, Platform};
use records::host_files::{self, ZABBIX_PSK};

use crate::section::Kind;

pub(crate) const BMC_SECRET: &str = "/etc/bareplane/agents/bmc-secret";
pub(crate) const BMC_CA: &str = "/etc/bareplane/agents/bmc-ca.crt";
pub(crate) const BMC_LIMITS: &str = "/etc/bareplane/agents/bmc-limits.yaml";
pub(crate) const URLS_CA: &str = "/etc/bareplane/agents/urls-ca.crt";
/// For the alarm about Zabbix itself: the password of the mail server, the webhook's URL, their CA, the webhook's key, the
/// CA of Zabbix's API, and the recipients' mail exchanger.
pub(crate) const NOTIFY_FILES: [&str; 6] = [
    host_files::NOTIFY_MAIL_SECRET,
    host_files::NOTIFY_WEBHOOK,
    host_files::NOTIFY_CA,
    host_files::NOTIFY_ROUTING_KEY,
    host_files::NOTIFY_ZABBIX_CA,
    host_files::NOTIFY_MAIL_SERVER,
];
pub(crate) const BACKUP_SECRET: &str = "/etc/bareplane/agents/backup-secret";
pub(crate) const BACKUP_CA: &str = "/etc/bareplane/agents/backup-ca.crt";
pub(crate) const BACKUP_RECIPIENTS: &str = "/etc/bareplane/agents/backup-recipients";
pub(crate) const VOLUMES_SECRET: &str = "/etc/bareplane/agents/volumes-secret";
pub(crate) const VOLUMES_CA: &str = "/etc/bareplane/agents/volumes-ca.crt";
pub(crate) const VOLUMES_RECIPIENTS: &str = "/etc/bareplane/agents/volumes-recipients";
/// The start of the paths of each BMC's own password and CA.
pub(crate) const OWN_BMC_PREFIX: &str = "/etc/bareplane/agents/bmc-of-";
pub(crate) const SHIPPER_SECRET: &str = "/etc/bareplane/agents/shipper-secret";
pub(crate) const SHIPPER_CA: &str = "/etc/bareplane/agents/shipper-ca.crt";

const MAX_FILE_BYTES: u64 = 1 << 20;

enum Origin {
    Secret(String),
    /// A file of which hosts get only the certificates.
    Ca(PathBuf),
    /// A file of which hosts get only the public keys of age.
    Recipients(PathBuf),
    File(PathBuf),
    /// The result of `zbx-sync notify mail-server`, which cluster-up adds to the staged files.
    MailExchanger,
}

/// The origin of each file that hosts get from outside the document.
pub(crate) struct Sources<'a> {
    origins: Vec<(Kind, String, Origin)>,
    staged_dir: Option<&'a Path>,
}

impl<'a> Sources<'a> {
    pub(crate) fn new(platform: &Platform, document_dir: &Path, staged_dir: Option<&'a Path>) -> Self {
        let secret = |login: Option<&Login>| Some(Origin::Secret(login?.secret()?.to_owned()));
        let ca = |login: Option<&Login>| Some(Origin::Ca(login?.ca_file.as_ref()?.into()));
        let mut origins = Vec::new();
        if let Some(monitoring) = &platform.monitoring {
            origins.push((Kind::Monitoring, ZABBIX_PSK, Some(Origin::Secret(monitoring.psk.clone()))));
            origins.push((
                Kind::Monitoring,
                URLS_CA,
                monitoring.ca_file.as_ref().map(|path| Origin::Ca(path.into())),
            ));

            if let Some(notify) = &monitoring.notify {
                let login = if notify.mail.is_some() { platform.logins.get("mail") } else { None };
                let lacks_server = notify.mail.as_ref().is_some_and(|mail| mail.server.is_none());

                // The certificate of our own server has signed no other.
                let site_login =
                    if platform.monitor().is_some() { None } else { platform.logins.get("zabbix") };
                let files = [
                    secret(login),
                    notify.webhook.clone().map(Origin::Secret),
                    ca(login).or_else(|| ca(site_login)),
                    notify.routing_key.clone().map(Origin::Secret),
                    ca(platform.logins.get("zabbix")),
                    if lacks_server { Some(Origin::MailExchanger) } else { None },
                ];

                origins.extend(
                    NOTIFY_FILES
                        .into_iter()
                        .zip(files)
                        .map(|(path, origin)| (Kind::Monitoring, path, origin)),
                );
            }

            if platform.bmc_poller().is_some() {
                let login = platform.logins.get("bmc");
                let limits = monitoring.limits.as_ref().map(|path| Origin::File(document_dir.join(path)));
                let files = [(BMC_SECRET, secret(login)), (BMC_CA, ca(login)), (BMC_LIMITS, limits)];
                origins.extend(files.map(|(path, origin)| (Kind::Monitoring, path, origin)));
            }
        }

        if platform.logging.is_some() {
            let server_ca = platform.shipper_ca_file().map(|path| Origin::Ca(path.into()));
            origins.extend([
                (Kind::Logging, SHIPPER_SECRET, secret(platform.shipper_login())),
                (Kind::Logging, SHIPPER_CA, server_ca),
            ]);
        }

        if let Some(offsite) = platform.offsite() {
            let login = if offsite.url.starts_with("s3://") { platform.logins.get("backup") } else { None };
            let recipients = || Some(Origin::Recipients(offsite.recipients_file.clone().into()));
            origins.extend([
                (Kind::Backup, BACKUP_SECRET, secret(login)),
                (Kind::Backup, BACKUP_CA, ca(login)),
                (Kind::Backup, BACKUP_RECIPIENTS, recipients()),
                (Kind::Volumes, VOLUMES_SECRET, secret(login)),
                (Kind::Volumes, VOLUMES_CA, ca(login)),
                (Kind::Volumes, VOLUMES_RECIPIENTS, recipients()),
            ]);
        }

        let mut origins: Vec<_> =
            origins.into_iter().map(|(kind, path, origin)| (kind, path.to_owned(), origin)).collect();
        for (host, login) in platform.offsite().iter().flat_map(|offsite| &offsite.node_logins) {
            origins.push((Kind::Volumes, own_volumes_secret(host), secret(Some(login))));
        }

        let polled_hosts = platform.bmc_poller().map_or(&[][..], |_| &platform.hosts);
        for (name, bmc) in polled_hosts.iter().filter_map(|host| Some((&host.name, host.bmc.clone()?))) {
            let [secret_path, ca_path] = own_bmc_paths(name);
            origins.extend([
                (Kind::Monitoring, secret_path, bmc.password.map(Origin::Secret)),
                (Kind::Monitoring, ca_path, bmc.ca_file.map(|path| Origin::Ca(path.into()))),
            ]);
        }

        let origins = origins.into_iter().filter_map(|(kind, path, origin)| Some((kind, path, origin?)));
        Self { origins: origins.collect(), staged_dir }
    }

    /// Returns the content for a path on the host; `None` if the document names none.
    pub(crate) fn read(&self, path: &str) -> Result<Option<Vec<u8>>> {
        let Some((.., origin)) = self.origins.iter().find(|(_, own_path, _)| *own_path == path) else {
            return Ok(None);
        };

        let read_file = |file: &Path| files::read(file, MAX_FILE_BYTES).context("reading");
        Ok(Some(match (self.staged_dir, origin) {
            (Some(directory), _) => read_file(&directory.join(file_name(path)))?,
            (None, Origin::MailExchanger) => {
                return Err(Error::invalid("reading monitoring.notify.mail", "it has no server")
                    .hint("add one, or use cluster-up"));
            }
            (None, Origin::File(file)) => read_file(file)?,
            (None, Origin::Ca(file)) => read_ca(file)?.into_bytes(),
            (None, Origin::Recipients(file)) => read_recipients(file)?.into_bytes(),
            (None, Origin::Secret(reference)) => read_secret(reference, path)?.into_bytes(),
        }))
    }

    /// Writes the files of these sections into a private directory. Reports all that cannot be read.
    pub(crate) fn stage(&self, kinds: &[Kind], directory: &Path) -> Result<()> {
        let context = format!("writing {}", directory.display());
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory).context(&context)?;
        let mut problems = Vec::new();
        for (kind, path, origin) in &self.origins {
            if !kinds.contains(kind) || matches!(origin, Origin::MailExchanger) {
                continue;
            }

            match self.read(path) {
                Ok(content) => {
                    let file = directory.join(file_name(path));
                    files::replace(&file, &content.unwrap_or_default(), &Attributes::mode(0o600))
                        .context(&context)?;
                }
                // A site may provide these on the poller itself.
                Err(error) if path.starts_with(OWN_BMC_PREFIX) => {
                    let message = format!("{error}; the poller of the BMCs must already have it");
                    match error.hint_text() {
                        Some(hint) => cli::warn_with_hint(message, hint),
                        None => cli::warn(message),
                    }
                }
                Err(error) => problems.push(error),
            }
        }

        let hints: Vec<_> = problems.iter().filter_map(Error::hint_text).collect();
        match (problems.is_empty(), hints.is_empty()) {
            (true, _) => Ok(()),
            (false, true) => Err(Error::invalid_all("", &problems)),
            (false, false) => Err(Error::invalid_all("", &problems).hint(hints.join("; "))),
        }
    }
}

/// Returns the paths on the poller for the password and the CA of a host's BMC.
pub(crate) fn own_bmc_paths(host: &str) -> [String; 2] {
    ["secret", "crt"].map(|extension| format!("{OWN_BMC_PREFIX}{host}.{extension}"))
}

/// Returns the name under which a node's own secret key is staged. The node has it as [`VOLUMES_SECRET`].
pub(crate) fn own_volumes_secret(host: &str) -> String {
    format!("{VOLUMES_SECRET}-of-{host}")
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

fn read_ca(file: &Path) -> Result<String> {
    let bundle = pki::x509::Bundle::read(file).context("reading")?;
    for omission in bundle.omissions() {
        cli::warn_once(
            format!("{}: {omission}", file.display()),
            "keep only the CA's certificates in this file",
        );
    }
    Ok(bundle.to_pem())
}

fn read_recipients(file: &Path) -> Result<String> {
    let text = Input::File(file.to_owned()).read_text(MAX_FILE_BYTES)?;
    let keys: Vec<_> =
        text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    if keys.is_empty()
        || !keys
            .iter()
            .all(|key| key.starts_with("age1") && key.bytes().all(|byte| byte.is_ascii_alphanumeric()))
    {
        let context = format!("reading {}", file.display());
        return Err(Error::invalid(context, "expected only public keys, which start with age1")
            .hint("`age-keygen -y FILE` prints the public key of a private one"));
    }

    Ok(keys.join("\n") + "\n")
}

/// Reads the secret for a path on the host.
fn read_secret(reference: &str, path: &str) -> Result<String> {
    let context = format!("reading the secret {reference}");
    let source: SecretRef = reference.parse().map_err(|reason| Error::invalid(&context, reason))?;
    let is_of_bmc = path == BMC_SECRET || path.starts_with(OWN_BMC_PREFIX);

    // IPMI has logins without a password.
    if is_of_bmc && cli::read_secret_text(&source)?.trim().is_empty() {
        return cli::read_secret(&source);
    }

    let secret = cli::read_shared_password(&source)?;
    let is_key = |key: &str| {
        (32..=512).contains(&key.len())
            && key.len().is_multiple_of(2)
            && key.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    if path != ZABBIX_PSK {
        Ok(secret)
    } else if is_key(secret.trim()) {
        Ok(format!("{}\n", secret.trim()))
    } else {
        Err(Error::invalid(
            context,
            "expected 32 to 512 hexadecimal digits, as `openssl rand -hex 32` prints them",
        ))
    }
}
