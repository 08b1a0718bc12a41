//! The secrets that the document names by a file.

use fault::{Locate, SecretFiles, SecretRef};
use serde_json::Value;

use crate::{Addon, Login, Platform};

/// Covers every secret but `sudo_password`, which [`Platform::resolve_paths`] joins with the other paths of ssh.
impl SecretFiles for Platform {
    fn map_paths(&mut self, locate: Locate) {
        let logins = self.logins.values_mut().chain(self.cluster.registries.values_mut());
        let shipper = self.logging.as_mut().and_then(|logging| logging.shipper.as_mut());
        let of_nodes =
            self.cluster.backup.offsite.iter_mut().flat_map(|offsite| offsite.node_logins.values_mut());
        for login in logins.chain(shipper).chain(of_nodes) {
            login.map_paths(locate);
        }

        let mut references: Vec<&mut String> =
            self.hosts.iter_mut().filter_map(|host| host.bmc.as_mut()?.password.as_mut()).collect();
        references.extend(self.tls.as_mut().map(|tls| &mut tls.key));
        if let Some(monitoring) = &mut self.monitoring {
            references.push(&mut monitoring.psk);
            if let Some(notify) = &mut monitoring.notify {
                references.extend(notify.webhook.iter_mut().chain(&mut notify.routing_key));
                references.extend(
                    notify
                        .routes
                        .iter_mut()
                        .flat_map(|route| route.webhook.iter_mut().chain(&mut route.routing_key)),
                );
                references.extend(notify.heartbeat.as_mut().and_then(|heartbeat| heartbeat.webhook.as_mut()));
            }
        }

        for reference in references {
            SecretRef::map_path_in(reference, locate);
        }

        for addon in &mut self.addons {
            let ca_key = if ["elastic", "cert-manager"].contains(&addon.name.as_str()) {
                addon.values.get_mut("ca_key")
            } else {
                None
            };
            for value in addon.secret_values.values_mut().chain(ca_key) {
                map_values(value, locate);
            }
        }
    }
}

impl SecretFiles for Login {
    fn map_paths(&mut self, locate: Locate) {
        for reference in self.password.iter_mut().chain(&mut self.token) {
            SecretRef::map_path_in(reference, locate);
        }
        if let Some(path) = &mut self.ca_file
            && path.starts_with("~/")
        {
            *path = locate(path);
        }
    }
}

fn map_values(value: &mut Value, locate: Locate) {
    match value {
        Value::Object(entries) => entries.values_mut().for_each(|value| map_values(value, locate)),
        Value::Array(items) => items.iter_mut().for_each(|item| map_values(item, locate)),
        Value::String(text) if Addon::secret_reference(text).is_some() => {
            SecretRef::map_path_in(text, locate);
        }
        _ => {}
    }
}
