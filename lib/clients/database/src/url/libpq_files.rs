//! Reads libpq's password file and connection service file.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::syntax::{Parameters, read_until};
use super::{Environment, Server};
use crate::Warning;

const MAX_FILE_BYTES: u64 = 4 << 20;

/// The socket directory of Debian's and Red Hat's libpq.
pub(super) const DEFAULT_SOCKET_DIRECTORY: &str = "/var/run/postgresql";

fn read_text(path: &Path) -> Result<String, String> {
    let bytes = files::read(path, MAX_FILE_BYTES).map_err(|error| error.to_string())?;
    files::text::decode_text(&bytes).map_err(|error| format!("{}: {error}", path.display()))
}

/// Gives each host its password from a password file. Fails if the file cannot be used.
pub(super) fn apply_password_file(path: &Path, server: &mut Server) -> Result<(), Warning> {
    let unused =
        |reason: String, hint: &str| Warning::new(format!("the password file is not used: {reason}"), hint);
    let text = read_text(path).map_err(|reason| unused(reason, "correct passfile or PGPASSFILE"))?;
    if path.metadata().is_ok_and(|metadata| metadata.permissions().mode() & 0o077 != 0) {
        let reason = format!("other users have access to {}", path.display());
        return Err(unused(reason, &format!("chmod 600 {}", path.display())));
    }
    for host in &mut server.hosts {
        let name = if host.name == DEFAULT_SOCKET_DIRECTORY { "localhost" } else { &host.name };
        let login = [name, &host.port.to_string(), &server.database, &server.user];
        host.password =
            text.lines().filter(|line| !line.starts_with('#')).find_map(|line| match_line(line, login));
    }

    Ok(())
}

/// Returns the password of a line `HOST:PORT:DATABASE:USER:PASSWORD` if its fields are `login` or `*`.
fn match_line(mut line: &str, login: [&str; 4]) -> Option<String> {
    for expected in login {
        let (field, rest) = read_until(line, |c| c == ':');
        if field != expected && !line.starts_with("*:") {
            return None;
        }
        line = rest?;
    }
    Some(read_until(line, |c| c == ':').0)
}

/// Returns the parameters of a service, from the user's service file or else the system's.
pub(super) fn read_service(name: &str, environment: &Environment) -> Result<Parameters, String> {
    let variable = |name: &str| environment.variables.get(name).map(PathBuf::from);
    let home_file = environment.home.as_ref().map(|home| home.join(".pg_service.conf"));
    let user_file = variable("PGSERVICEFILE").or(home_file.filter(|path| path.exists()));
    let system_file = variable("PGSYSCONFDIR").map(|directory| directory.join("pg_service.conf"));
    let header = format!("[{name}]");
    for path in user_file.into_iter().chain(system_file.filter(|path| path.exists())) {
        let text = read_text(&path)?;
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        if lines.any(|line| line.starts_with(&header)) {
            let parse = |line: &str| {
                let pair = line.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
                pair.ok_or_else(|| format!("{}: a line of {header} is not KEYWORD=VALUE", path.display()))
            };
            return lines.take_while(|line| !line.starts_with('[')).map(parse).collect();
        }
    }

    Err(format!("no service {header} in ~/.pg_service.conf, PGSERVICEFILE or PGSYSCONFDIR"))
}
