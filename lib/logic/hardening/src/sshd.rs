//! Reads the configuration of the SSH daemon.

use conf::sshd::{self, Directive};

use crate::Files;

/// Returns the path of the file that the daemon reads.
pub fn config_path<F: Files + ?Sized>(system: &F) -> &'static str {
    let [local, shipped] = sshd::CONFIG_PATHS;
    if system.exists(local) { local } else { shipped }
}

/// Reads the daemon's configuration file and the files that it includes.
pub fn read<F: Files + ?Sized>(system: &F) -> Result<Vec<Directive>, F::Error> {
    let path = config_path(system);
    let mut failure = None;
    let lines = sshd::parse(path, &system.text(path)?.unwrap_or_default(), &mut |pattern| {
        let mut files = Vec::new();
        for path in system.glob(pattern) {
            match system.text(&path) {
                Ok(text) => files.push((path, text.unwrap_or_default())),
                Err(error) => failure = Some(error),
            }
        }
        files
    });
    failure.map_or(Ok(lines), Err)
}
