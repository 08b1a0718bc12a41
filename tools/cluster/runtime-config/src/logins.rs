//! Keeps the logins of `cluster.registries` in a marked block of config.toml.
//!
//! containerd calls `registry.configs.*.auth` deprecated, but nothing else serves mirrors, kubeadm's pulls and the pause
//! image (containerd/containerd#12366).

use crate::config::{GRPC_PLUGIN, IMAGES_PLUGIN};
use crate::desired::DesiredConfig;
pub(crate) use node::registry_logins::split;
use node::registry_logins::{BEGIN, END};

use crate::toml_text::{TomlText, dotted_key, quoted};

/// Returns the block for a file's version; `None` if a password was not given.
pub(crate) fn render(desired: &DesiredConfig, config: &TomlText) -> Option<String> {
    let plugin = match config.get(&["version"]).and_then(toml_edit::Item::as_integer) {
        Some(3..) => IMAGES_PLUGIN,
        Some(2) => GRPC_PLUGIN,
        _ => "cri",
    };

    let mut tables = Vec::new();
    for (registry, login) in &desired.registries {
        let Some(user) = &login.user else { continue };
        let password = desired.registry_secret(registry, "password")?;
        // The key is the host that containerd connects to.
        let host = if registry == "docker.io" { "registry-1.docker.io" } else { registry };
        let table = dotted_key(&["plugins", plugin, "registry", "configs", host, "auth"]);
        tables.push(format!("[{table}]\nusername = {}\npassword = {}\n", quoted(user), quoted(password)));
    }
    Some(if tables.is_empty() { String::new() } else { format!("{BEGIN}{}{END}", tables.concat()) })
}

/// Appends the block to a file's text.
pub(crate) fn join(config: &str, block: &str) -> String {
    let separator = if block.is_empty() || config.ends_with('\n') { "" } else { "\n" };
    format!("{config}{separator}{block}")
}
