//! The files of the Zabbix server that the role `monitor` brings. The control planes have copies, for their backups.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// The directory of these files.
pub const DIRECTORY: &str = "/var/lib/bareplane/zabbix";
/// The newest dump of the database, in the custom format of `pg_dump`.
pub const DUMP_PATH: &str = "/var/lib/bareplane/zabbix/database.dump";

/// The secrets that cluster-up creates for a new server.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secrets {
    /// The version of this format.
    pub version: u64,
    /// The first password of the user `Admin`.
    pub admin_password: String,
    /// That user's token for the API.
    pub api_token: String,
    /// The token with which a control plane fetches the dump.
    pub backup_token: String,
    /// The agents' key.
    pub psk: String,
    /// The address for which the certificate is valid.
    pub address: IpAddr,
    /// The certificate of the web interface, in PEM.
    pub certificate: String,
    /// Its private key, in PEM.
    pub key: String,
}

impl Secrets {
    /// The path on the server and on the control planes.
    pub const PATH: &str = "/var/lib/bareplane/zabbix/secrets.json";
    /// The newest version of the format.
    pub const VERSION: u64 = 1;

    /// Whether this release can use them. The tokens become parts of configuration files, so they must be hexadecimal.
    pub fn is_valid(&self) -> bool {
        let is_hexadecimal =
            |text: &&String| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        self.version == Self::VERSION && [&self.api_token, &self.backup_token].iter().all(is_hexadecimal)
    }
}
