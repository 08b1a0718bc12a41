//! The name of the local host.

use crate::{Context, Result};

/// Returns `explicit_name` if an option gave one, and otherwise the system's hostname.
///
/// # Errors
/// Fails if the hostname cannot be read.
pub fn host_name(explicit_name: Option<&str>) -> Result<String> {
    if let Some(name) = explicit_name {
        return Ok(name.to_owned());
    }
    let name = nix::unistd::gethostname().unavailable("asking for this machine's name")?;
    Ok(name.to_string_lossy().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explicit_name_overrides_the_system_hostname() {
        assert_eq!(host_name(Some("lb1")).unwrap(), "lb1");
        let system_name = nix::unistd::gethostname().unwrap();
        assert_eq!(host_name(None).unwrap(), system_name.to_string_lossy());
    }
}
