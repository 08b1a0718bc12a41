//! The names in the store, `CLUSTER_TIME_CA_HOST.tar.age`, which say whose a backup is without its key.

use archive::backup::Metadata;
use cli::{Error, Result};
use cluster_records::StoredBackup;

pub(crate) const LATEST: &str = "latest";
const SUFFIX: &str = ".tar.age";

pub(crate) fn of_archive(cluster: &str, metadata: &Metadata) -> String {
    let ca = files::sha256_hex(metadata.cluster.ca_pins.concat().as_bytes());
    // Shares of Windows allow no colons.
    format!("{cluster}_{:.19}Z_{ca:.12}_{}{SUFFIX}", metadata.created_at.replace(':', "."), metadata.host)
}

/// Returns `None` for a file that backup-store has not named.
pub(crate) fn parse(name: &str, size_bytes: u64) -> Option<StoredBackup> {
    let fields: Vec<_> = name.strip_suffix(SUFFIX)?.splitn(4, '_').map(str::to_owned).collect();
    let [cluster, time, ca, host] = fields.try_into().ok()?;
    let created_at = time.replace('.', ":");
    values::time::parse_system_time(&created_at)?;
    Some(StoredBackup { name: name.to_owned(), cluster, ca, host, created_at, size_bytes })
}

/// Picks a backup from those of a cluster, which are oldest first.
pub(crate) fn select(backups: Vec<StoredBackup>, wanted: &str) -> Result<StoredBackup> {
    let error = |reason| {
        Error::invalid(format!("looking for the backup {wanted}"), reason)
            .hint("`backup-store list PLATFORM` prints the names")
    };

    // The latest may be that of an empty cluster which was built after the loss.
    if wanted == LATEST && backups.iter().any(|backup| backup.ca != backups[0].ca) {
        return Err(error("the store has several clusters of this name, with different CAs; name a backup"));
    }

    backups
        .into_iter()
        .rfind(|backup| wanted == LATEST || backup.name == wanted)
        .ok_or_else(|| error("the store has none"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backup(day: u8, pin: &str) -> StoredBackup {
        let mut metadata = Metadata {
            created_at: format!("2026-01-0{day}T03:04:05.678Z"),
            host: "cp_1.lan".into(),
            ..Metadata::default()
        };
        metadata.cluster.ca_pins = vec![pin.to_owned()];
        parse(&of_archive("main", &metadata), 1).unwrap()
    }

    #[test]
    fn a_name_keeps_the_cluster_time_and_host() {
        let StoredBackup { cluster, created_at, host, .. } = backup(2, "a");
        assert_eq!([cluster, created_at, host], ["main", "2026-01-02T03:04:05Z", "cp_1.lan"]);
        assert_eq!(parse("main_copy_of_mine.tar.age", 1), None);
    }

    #[test]
    fn latest_does_not_choose_between_clusters() {
        assert_eq!(select(vec![backup(1, "a"), backup(2, "a")], LATEST).unwrap(), backup(2, "a"));
        let rebuilt = vec![backup(1, "a"), backup(2, "b")];
        assert!(select(rebuilt.clone(), LATEST).is_err());
        assert_eq!(select(rebuilt, &backup(1, "a").name).unwrap(), backup(1, "a"));
    }
}
