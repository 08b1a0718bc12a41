//! Reads the configuration of the SSH daemon.

use conf::sshd::{self, Directive};

use crate::Files;

/// Returns the path of the file that the daemon reads.
pub fn config_path<F: Files + ?Sized>(system: &F) -> &'static str {
    let [local_path, vendor_path] = sshd::CONFIG_PATHS;
    if system.exists(local_path) { local_path } else { vendor_path }
}

/// Reads the daemon's configuration file and the files that it includes.
pub fn read_directives<F: Files + ?Sized>(system: &F) -> Result<Vec<Directive>, F::Error> {
    let path = config_path(system);
    let mut include_error = None;
    let directives = sshd::parse(path, &system.read_text(path)?.unwrap_or_default(), &mut |pattern| {
        let mut files = Vec::new();
        for path in system.glob(pattern) {
            match system.read_text(&path) {
                Ok(text) => files.push((path, text.unwrap_or_default())),
                Err(error) => include_error = Some(error),
            }
        }
        files
    });
    include_error.map_or(Ok(directives), Err)
}
