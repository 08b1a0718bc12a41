//! Creates certificates with the `openssl` command, and runs handshakes in memory.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use connection::tls::{Explanation, Identity, Trust, client_config, explain_client, server_config};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};

/// Shell functions. Without extensions, `issue` writes X.509 version 1 in OpenSSL before 3.2.
const FUNCTIONS: &str = r#"
set -e
KEY='ec -pkeyopt ec_paramgen_curve:P-256'
# self_signed FILE CN OPTION VALUE
self_signed() { openssl req -x509 -newkey $KEY -nodes -keyout $1.key -out $1 -subj "/CN=$2" -days 9 "$3" "$4"; }
ca() { self_signed "$1" "$2" -addext "${3:-keyUsage=keyCertSign}"; }
# issue FILE CN ISSUER EXTENSIONS [OPTION...]
issue() {
  file=$1 name=$2 issuer=$3 extensions=$4; shift 4
  openssl req -newkey $KEY -nodes -keyout $file.key -out $file.csr -subj "/CN=$name"
  : >index; echo 01 >serial
  printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\nserial=serial\nnew_certs_dir=.\npolicy=p\n[p]\nCN=supplied\n' >ca.cnf
  printf "$extensions\n" >extensions
  [ "$issuer" != "$file" ] || set -- "$@" -selfsign
  openssl ca -batch -notext -config ca.cnf -md sha256 -days 9 -cert $issuer -keyfile $issuer.key -in $file.csr \
    -out $file ${extensions:+-extfile extensions} "$@"
}
"#;

/// A directory of certificates `NAME` and their keys `NAME.key`.
pub(super) struct Pki(tempfile::TempDir);

impl Pki {
    /// Runs a script that uses [`FUNCTIONS`]; `None` if OpenSSL is missing.
    pub(super) fn new(script: &str) -> Option<Self> {
        if !test_support::has_programs(&["openssl"]) {
            return None;
        }
        let directory = tempfile::tempdir().unwrap();
        let mut shell = Command::new("bash");
        let output =
            shell.arg("-c").arg([FUNCTIONS, script].concat()).current_dir(&directory).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Some(Self(directory))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(super) fn read(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.path(name)).unwrap()
    }

    pub(super) fn identity(&self, name: &str) -> Identity {
        Identity::from_files(&self.path(name), &self.path(&format!("{name}.key"))).unwrap()
    }

    /// Connects to a server with the certificate `server`, under the name `host`.
    pub(super) fn connect(&self, trust: &Trust, server: &str, host: &str) -> Result<(), Explanation> {
        let server = server_config(&self.identity(server), None).unwrap();
        handshake(client_config(trust, None).unwrap(), server, host).map_err(|error| (&error).into())
    }

    /// Returns the server's view of a handshake with a client that has the certificate `client`.
    pub(super) fn accept(&self, client_ca: &str, client: Option<&str>) -> Result<(), String> {
        let server = server_config(&self.identity(client_ca), Some(&self.read(client_ca))).unwrap();
        let client =
            client_config(&Trust::Insecure, client.map(|name| self.identity(name)).as_ref()).unwrap();
        handshake(client, server, "server").map_err(|error| explain_client(&error).unwrap())
    }
}

/// Completes a handshake, or returns the first error of either side.
pub(super) fn handshake(client: ClientConfig, server: ServerConfig, host: &str) -> Result<(), rustls::Error> {
    let client = ClientConnection::new(Arc::new(client), host.to_owned().try_into().unwrap())?;
    let mut peers = [Connection::from(client), ServerConnection::new(Arc::new(server))?.into()];
    for _flight in 0..6 {
        let mut bytes = Vec::new();
        while peers[0].wants_write() {
            peers[0].write_tls(&mut bytes).unwrap();
        }
        let mut unread = bytes.as_slice();
        while !unread.is_empty() {
            peers[1].read_tls(&mut unread).unwrap();
            peers[1].process_new_packets()?;
        }
        peers.swap(0, 1);
    }

    assert!(!peers.iter().any(|peer| peer.is_handshaking()));
    Ok(())
}
