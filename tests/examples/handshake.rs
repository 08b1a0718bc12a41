//! Benchmark baseline for `ha-vipcheck`: opens verified TLS connections and sends one GET on each, and
//! nothing else. It is meant for comparison only.
//!
//! ```sh
//! $ handshake ADDRESS CA NAME COUNT
//! ```

use std::error::Error;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, Stream};

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [address, ca_file, name, connection_count] = args.as_slice() else {
        return Err("use: handshake ADDRESS CA NAME COUNT".into());
    };
    let address: SocketAddr = address.parse()?;
    let name = ServerName::try_from(name.clone())?;
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(ca_file)?)?;

    let config = ClientConfig::builder_with_provider(Arc::new(connection::tls::crypto_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let config = Arc::new(config);
    for _ in 0..connection_count.parse::<u32>()? {
        // Session resumption would make later connections cheaper than those of a real check.
        let mut config = ClientConfig::clone(&config);
        config.resumption = rustls::client::Resumption::disabled();
        get_readyz(address, &name, Arc::new(config))?;
    }

    Ok(())
}

fn get_readyz(
    address: SocketAddr,
    name: &ServerName<'static>,
    config: Arc<ClientConfig>,
) -> Result<(), Box<dyn Error>> {
    let mut connection = ClientConnection::new(config, name.clone())?;
    let mut socket = TcpStream::connect(address)?;
    socket.set_nodelay(true)?;

    let mut stream = Stream::new(&mut connection, &mut socket);
    stream.write_all(b"GET /readyz HTTP/1.1\r\nHost: kubernetes\r\nConnection: close\r\n\r\n")?;
    let mut response = [0; 512];
    let length = stream.read(&mut response)?;
    if !response.get(..length).is_some_and(|response| response.starts_with(b"HTTP/1.1 200")) {
        return Err("not 200".into());
    }
    Ok(())
}
