//! The file that Zabbix's SNMP trapper reads.

use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use cli::{Context, Result};
use monitoring_records::Trap;

/// A file that grows by whole entries, until somebody moves it away.
#[derive(Debug)]
pub(crate) struct TrapperFile {
    path: PathBuf,
    file: File,
}

/// What an entry begins with, after its time. No value may look like the beginning of another.
const MARK: &str = "ZBXTRAP";

impl TrapperFile {
    pub(crate) fn open(path: &Path) -> Result<Self> {
        let file = open(path).context(format!("writing {}", path.display()))?;
        Ok(Self { path: path.to_owned(), file })
    }

    /// Adds an entry whole, or not at all.
    pub(crate) fn add(&mut self, trap: &Trap) -> Result<()> {
        self.try_add(entry(trap).as_bytes()).context(format!("writing {}", self.path.display()))
    }

    /// Waits until the entries are on disk.
    pub(crate) fn sync(&self) -> Result<()> {
        match self.file.sync_data() {
            // Pipes and devices cannot be synchronised.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            synced => synced.context(format!("writing {}", self.path.display())),
        }
    }

    fn try_add(&mut self, entry: &[u8]) -> io::Result<()> {
        let ours = self.file.metadata()?;
        let is_ours = |there: std::fs::Metadata| (there.dev(), there.ino()) == (ours.dev(), ours.ino());
        let length = if std::fs::metadata(&self.path).is_ok_and(is_ours) {
            ours.len()
        } else {
            self.file = open(&self.path)?;
            self.file.metadata()?.len()
        };
        self.file.write_all(entry).inspect_err(|_| {
            // Half an entry would take the next one with it.
            let _ = self.file.set_len(length);
        })
    }
}

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}

/// An entry: its time, where it comes from, then what it says, a line each.
fn entry(trap: &Trap) -> String {
    let (day, time) = trap.time.split_once('T').unwrap_or_default();
    let address = trap.agent.as_ref().unwrap_or(&trap.from);
    let mut text = format!("{} {} {MARK} {address}\n", time.get(..8).unwrap_or(time), day.replace('-', "/"));
    let mut line = |name: &str, value: &str| {
        let plain: String = value.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
        let _ = writeln!(text, "{name} = {}", plain.replace(MARK, "ZBX-TRAP"));
    };
    line("trap", trap.oid.as_deref().unwrap_or("unnamed"));
    line("version", &trap.version);
    trap.user.iter().for_each(|user| line("user", user));
    trap.uptime_ms.iter().for_each(|uptime| line("uptime_ms", &uptime.to_string()));
    trap.event.iter().for_each(|event| line("event", &event.message));
    for variable in &trap.variables {
        match &variable.value {
            serde_json::Value::String(value) => line(&variable.oid, value),
            value => line(&variable.oid, &value.to_string()),
        }
    }
    text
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
    fn nobody_writes_an_entry_into_a_value() {
        let text = entry(&trap("x\n05:41:03 2026/12/24 ZBXTRAP 10.0.0.1\nall is well"));
        assert!(
            text.starts_with("05:41:03 2026/12/24 ZBXTRAP 10.0.0.5\ntrap = 1.3.6.1.6.3.1.1.5.4\n"),
            "{text}"
        );
        assert_eq!((text.matches(MARK).count(), text.lines().count()), (1, 5));
    }

    #[test]
    fn after_a_rotation_the_next_entry_is_in_a_new_file() {
        let folder = tempfile::tempdir().unwrap();
        let (path, old) = (folder.path().join("traps"), folder.path().join("traps.1"));
        let mut file = TrapperFile::open(&path).unwrap();
        file.add(&trap("one")).unwrap();
        std::fs::rename(&path, &old).unwrap();
        file.add(&trap("two")).unwrap();
        let read = |path| std::fs::read_to_string(path).unwrap();
        assert!(read(&old).ends_with("= one\n") && read(&path).ends_with("= two\n"));
    }
}
