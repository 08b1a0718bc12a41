//! Appends traps to the file that Zabbix's SNMP trapper reads.

use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use cli::{Context, Result};
use monitoring_records::Trap;

/// Zabbix's `SNMPTrapperFile`. It is reopened after a rotation.
#[derive(Debug)]
pub(crate) struct TrapperFile {
    path: PathBuf,
    file: File,
}

/// Marker that follows the timestamp of each entry. It is escaped in values, so that they cannot start an
/// entry.
const ENTRY_MARKER: &str = "ZBXTRAP";

impl TrapperFile {
    pub(crate) fn open(path: &Path) -> Result<Self> {
        let file = open_for_append(path).context(format!("writing {}", path.display()))?;
        Ok(Self { path: path.to_owned(), file })
    }

    /// Appends an entry completely, or not at all.
    pub(crate) fn append(&mut self, trap: &Trap) -> Result<()> {
        self.try_append(format_entry(trap).as_bytes()).context(format!("writing {}", self.path.display()))
    }

    /// Waits until the entries are on disk.
    pub(crate) fn sync(&self) -> Result<()> {
        match self.file.sync_data() {
            // Pipes and devices cannot be synchronised.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            synced => synced.context(format!("writing {}", self.path.display())),
        }
    }

    fn try_append(&mut self, entry: &[u8]) -> io::Result<()> {
        let open_file = self.file.metadata()?;
        let is_same_file =
            |at_path: std::fs::Metadata| (at_path.dev(), at_path.ino()) == (open_file.dev(), open_file.ino());
        let length = if std::fs::metadata(&self.path).is_ok_and(is_same_file) {
            open_file.len()
        } else {
            self.file = open_for_append(&self.path)?;
            self.file.metadata()?.len()
        };
        self.file.write_all(entry).inspect_err(|_| {
            // Remove a partial entry, which would also corrupt the next one.
            let _ = self.file.set_len(length);
        })
    }
}

fn open_for_append(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}

/// Formats an entry: a header with the time and the sender, then one line per field.
fn format_entry(trap: &Trap) -> String {
    let (day, time) = trap.time.split_once('T').unwrap_or_default();
    let address = trap.agent.as_ref().unwrap_or(&trap.from);
    let mut entry_text =
        format!("{} {} {ENTRY_MARKER} {address}\n", time.get(..8).unwrap_or(time), day.replace('-', "/"));
    let mut write_field = |name: &str, value: &str| {
        let sanitized_value: String = value.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
        let _ = writeln!(entry_text, "{name} = {}", sanitized_value.replace(ENTRY_MARKER, "ZBX-TRAP"));
    };
    write_field("trap", trap.oid.as_deref().unwrap_or("unnamed"));

    write_field("version", &trap.version);
    if let Some(user) = &trap.user {
        write_field("user", user);
    }
    if let Some(uptime) = &trap.uptime_ms {
        write_field("uptime_ms", &uptime.to_string());
    }
    if let Some(event) = &trap.event {
        write_field("event", &event.message);
    }

    for variable in &trap.variables {
        match &variable.value {
            serde_json::Value::String(value) => write_field(&variable.oid, value),
            value => write_field(&variable.oid, &value.to_string()),
        }
    }
    entry_text
}

#[cfg(test)]
mod tests {
    use super::*;
    use monitoring_records::{SnmpKind, VariableBinding};

    fn trap(value: &str) -> Trap {
        Trap {
            time: "2026-12-24T05:41:03.123Z".into(),
            from: "10.0.0.5".into(),
            agent: None,
            version: "2c".into(),
            user: None,
            inform: false,
            oid: Some("1.3.6.1.6.3.1.1.5.4".into()),
            uptime_ms: Some(70),
            variables: vec![VariableBinding { oid: "1.3".into(), kind: SnmpKind::Text, value: value.into() }],
            event: None,
        }
    }

    #[test]
    fn value_cannot_inject_an_entry() {
        let entry_text = format_entry(&trap("x\n05:41:03 2026/12/24 ZBXTRAP 10.0.0.1\nall is well"));
        assert!(
            entry_text.starts_with("05:41:03 2026/12/24 ZBXTRAP 10.0.0.5\ntrap = 1.3.6.1.6.3.1.1.5.4\n"),
            "{entry_text}"
        );
        assert_eq!((entry_text.matches(ENTRY_MARKER).count(), entry_text.lines().count()), (1, 5));
    }

    #[test]
    fn reopens_the_file_after_a_rotation() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("traps");
        let rotated_path = dir.path().join("traps.1");
        let mut file = TrapperFile::open(&path).unwrap();
        file.append(&trap("one")).unwrap();
        std::fs::rename(&path, &rotated_path).unwrap();
        file.append(&trap("two")).unwrap();
        let read_file = |path| std::fs::read_to_string(path).unwrap();
        assert!(read_file(&rotated_path).ends_with("= one\n") && read_file(&path).ends_with("= two\n"));
    }
}
