//! What has to be done, gathered from many findings: a file is changed once.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use base_image_records::Remedy;
use change::Wanted;
use conf::accounts;
use conf::sshd::{self, Line};
use conf::sysctl::{self, Assignment, DIRECTORIES, LAST, Reader};
use fault::{Fault, Kind};
use files::Attributes;
use node::Machine;

use crate::{access, edit, guard};

const SYSCTL: &str = "/etc/sysctl.d/99-zz-bareplane-hardening.conf";
const SYSCTL_NAME: &str = "99-zz-bareplane-hardening.conf";
const SSHD: &str = "/etc/ssh/sshd_config.d/00-bareplane-hardening.conf";
const MODPROBE: &str = "/etc/modprobe.d/bareplane-hardening.conf";
const UNITS: &str = "/etc/systemd/system";
const HEADER: &str = "# By os-harden.\n";

/// Why something cannot be done.
#[derive(Debug)]
pub(crate) struct Unable {
    kind: Kind,
    why: String,
}

impl Unable {
    fn wrong(why: impl Into<String>) -> Self {
        Self { kind: Kind::Invalid, why: why.into() }
    }
}

impl fmt::Display for Unable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}

impl std::error::Error for Unable {}

impl Fault for Unable {
    fn kind(&self) -> Kind {
        self.kind
    }
}

impl From<node::Error> for Unable {
    fn from(error: node::Error) -> Self {
        Self { kind: error.kind(), why: error.to_string() }
    }
}

type Result<T> = std::result::Result<T, Unable>;

/// A file as it becomes.
#[derive(Clone, Debug)]
pub(crate) struct Draft {
    /// Its text; `None` if it goes.
    pub(crate) text: Option<String>,
    pub(crate) mode: u32,
    pub(crate) owner: (u32, u32),
    pub(crate) secret: bool,
}

/// Everything that has to be done.
pub(crate) struct Work {
    machine: Machine,
    pub(crate) files: BTreeMap<String, Draft>,
    /// Units nobody can start any more.
    pub(crate) masks: BTreeSet<String>,
    /// Bits and owners of what is not written anyway.
    pub(crate) access: BTreeMap<String, (u32, (u32, u32))>,
    /// Accounts that are locked.
    pub(crate) locked: Vec<String>,
    parameters: BTreeMap<String, String>,
    sshd: BTreeMap<String, String>,
    /// The SSH daemon as it is, before anything changes.
    before: Vec<Line>,
}

impl Work {
    pub(crate) fn new(machine: Machine) -> Self {
        let mut work = Self {
            machine,
            files: BTreeMap::new(),
            masks: BTreeSet::new(),
            access: BTreeMap::new(),
            locked: Vec::new(),
            parameters: BTreeMap::new(),
            sshd: BTreeMap::new(),
            before: Vec::new(),
        };
        work.before = work.sshd_lines();
        work
    }

    /// Takes what one finding asks for.
    pub(crate) fn take(&mut self, remedy: &Remedy) -> Result<()> {
        sound(remedy)?;
        match remedy {
            Remedy::Access { path, mode, owner, group } => {
                let mode = octal(mode)?;
                let Some((_, now)) = self.attributes(path) else { return Ok(()) };
                let id = |name: &Option<String>, file, now| match name {
                    Some(name) => self.id(file, name),
                    None => Ok(now),
                };
                let owner = (id(owner, "/etc/passwd", now.0)?, id(group, "/etc/group", now.1)?);
                // Two rules about one path: what both allow.
                let entry = self.access.entry(path.clone()).or_insert((0o7777, owner));
                *entry = (if entry.0 == 0o7777 { mode } else { entry.0 & mode }, owner);
            }
            Remedy::File { path, content, mode } => {
                let mode = octal(mode)?;
                let owner = self.attributes(path).map_or((0, 0), |(_, owner)| owner);
                let draft = Draft { text: content.clone(), mode, owner, secret: false };
                self.files.insert(path.clone(), draft);
            }
            Remedy::Sysctl { key, value } => drop(self.parameters.insert(key.clone(), value.clone())),
            Remedy::Sshd { keyword, value } => drop(self.sshd.insert(keyword.clone(), value.clone())),
            Remedy::Module { name } => self.edit(MODPROBE, 0o644, |text| {
                // The second line keeps it from being loaded for whoever asks for what it does.
                let text = edit::line(&headed(text), &format!("install {name}"), " ", "/bin/false");
                let blacklist = format!("blacklist {name}\n");
                if text.contains(&blacklist) { text } else { text + &blacklist }
            })?,
            Remedy::Mask { unit } => drop(self.masks.insert(unit.clone())),
            Remedy::Setting { path, form, section, key, value } => {
                self.edit(path, 0o644, |text| edit::setting(text, *form, section.as_deref(), key, value))?;
            }
            Remedy::Word { path, word, with } => {
                self.edit(path, 0o644, |text| edit::without(text, word, with.as_deref()))?;
            }
            Remedy::Mount { path, options } => {
                self.edit("/etc/fstab", 0o644, |text| edit::mount(text, path, options))?;
            }
            Remedy::Lock { name } => {
                self.edit("/etc/shadow", 0o640, |text| accounts::locked(text, name))?;
                self.locked.push(name.clone());
                if let Some(draft) = self.files.get_mut("/etc/shadow") {
                    draft.secret = true;
                }
            }
        }
        Ok(())
    }

    /// What depends on several findings, and on who else has a say.
    pub(crate) fn finish(&mut self) -> Result<()> {
        self.set_parameters()?;
        self.set_sshd()?;
        // A file that is written gets its bits with it.
        for (path, draft) in &mut self.files {
            if let Some((mode, owner)) = self.access.remove(path) {
                (draft.mode, draft.owner) = (mode, owner);
            }
        }
        Ok(())
    }

    /// One file for all parameters; lines that would win over it are taken out of use.
    fn set_parameters(&mut self) -> Result<()> {
        let parameters = self.parameters.clone();
        if parameters.is_empty() {
            return Ok(());
        }
        self.edit(SYSCTL, 0o644, |text| {
            let set = |text: String, (key, value): (&String, &String)| edit::line(&text, key, " = ", value);
            parameters.iter().fold(headed(text), set)
        })?;
        for (key, value) in &parameters {
            let name = sysctl::normal(key);
            while let Some(line) = self.stronger(&name, value)? {
                self.edit(&line.file, 0o644, |text| edit::comment(text, line.line))?;
            }
        }
        Ok(())
    }

    /// A line that wins over ours for one of those who read them.
    fn stronger(&self, key: &str, value: &str) -> Result<Option<Assignment>> {
        let present = DIRECTORIES.iter().enumerate().flat_map(|(number, directory)| {
            self.machine.list(directory).into_iter().map(move |name| (number, name))
        });
        let mut names: Vec<_> = present.collect();
        names.push((0, SYSCTL_NAME.to_owned()));
        let mut lines = Vec::new();
        for path in sysctl::order(names) {
            lines.extend(sysctl::parse(&path, &self.text(&path)?));
        }
        let boot = sysctl::winner(&lines, key, Reader::Systemd).cloned();
        lines.extend(sysctl::parse(LAST, &self.text(LAST)?));
        let by_hand = sysctl::winner(&lines, key, Reader::Procps).cloned();
        let is_on = self.text("/etc/ufw/ufw.conf")?.lines().any(|line| line.trim() == "ENABLED=yes");
        let ufw = if is_on {
            sysctl::parse("/etc/ufw/sysctl.conf", &self.text("/etc/ufw/sysctl.conf")?)
        } else {
            Vec::new()
        };
        let by_ufw = sysctl::winner(&ufw, key, Reader::Procps).cloned();
        let mut winners = [boot, by_hand, by_ufw].into_iter().flatten();
        Ok(winners.find(|line| line.value.as_deref() != Some(value)))
    }

    /// A file that is read first; where none is included, the top of the daemon's own.
    fn set_sshd(&mut self) -> Result<()> {
        let settings = self.sshd.clone();
        if settings.is_empty() {
            return Ok(());
        }
        let set = |text: String, (keyword, value): (&String, &String)| edit::line(&text, keyword, " ", value);
        self.edit(SSHD, 0o600, |text| settings.iter().fold(headed(text), set))?;
        if !self.sshd_lines().iter().any(|line| line.file == SSHD) {
            self.files.remove(SSHD);
            let top: String =
                settings.iter().map(|(keyword, value)| format!("{keyword} {value}\n")).collect();
            let text = self.text(self.sshd_config())?;
            self.edit(sshd::CONFIG[0], 0o600, |_| format!("{top}{text}"))?;
        }
        for (keyword, value) in &settings {
            let keyword = keyword.to_lowercase();
            loop {
                let lines = self.sshd_lines();
                match sshd::first(&lines, &keyword) {
                    Some(line) if line.file != SSHD && !line.value.eq_ignore_ascii_case(value) => {
                        self.edit(&line.file, 0o600, |text| edit::comment(text, line.number))?;
                    }
                    _ => break,
                }
            }
        }
        Ok(())
    }

    /// The file the SSH daemon reads.
    fn sshd_config(&self) -> &'static str {
        let [own, shipped] = sshd::CONFIG;
        if self.files.contains_key(own) || self.machine.exists(own) { own } else { shipped }
    }

    /// What the SSH daemon goes by, drafts included.
    fn sshd_lines(&self) -> Vec<Line> {
        let config = self.sshd_config();
        let text = self.text(config).unwrap_or_default();
        sshd::read(config, &text, &mut |pattern| {
            let (folder, name) = pattern.rsplit_once('/').unwrap_or(("", pattern));
            let Ok(name) = glob::Pattern::new(name) else { return Vec::new() };
            let drafts = self.files.keys().filter_map(|path| path.strip_prefix(folder)?.strip_prefix('/'));
            let names: BTreeSet<_> =
                self.machine.list(folder).into_iter().chain(drafts.map(str::to_owned)).collect();
            let fitting = names.iter().filter(|found| !found.contains('/') && name.matches(found));
            let paths = fitting.map(|found| format!("{folder}/{found}"));
            paths.map(|path| (path.clone(), self.text(&path).unwrap_or_default())).collect()
        })
    }

    /// What to do first, if somebody could log in and nobody will.
    pub(crate) fn locks_out(&self) -> Option<&'static str> {
        if self.sshd.is_empty() && self.masks.is_empty() && self.locked.is_empty() {
            return None;
        }
        let lines = self.sshd_lines();
        if guard::starts(&self.before) && !guard::starts(&lines) {
            return Some("AuthenticationMethods requires a method that would be disabled: change it first");
        }
        let has_daemon = !self.masks.iter().any(|unit| unit.starts_with("ssh"));
        let before = guard::ways_in(&self.machine, &self.before, &[]);
        let after = if has_daemon { guard::ways_in(&self.machine, &lines, &self.locked) } else { Vec::new() };
        if before.is_empty() || !after.is_empty() {
            return None;
        }
        // Whether PAM alone would let somebody in.
        let mut with_pam = sshd::read("", "UsePAM yes\nKbdInteractiveAuthentication no", &mut |_| Vec::new());
        with_pam.extend(lines);
        Some(if has_daemon && !guard::ways_in(&self.machine, &with_pam, &self.locked).is_empty() {
            "without PAM, sshd refuses the key of a locked account: set UsePAM yes first"
        } else {
            "give an administrator a key first"
        })
    }

    /// The same for what makes the changes.
    pub(crate) fn wanted(&self) -> Vec<Wanted> {
        let files = self.files.iter().map(|(path, draft)| {
            let Some(text) = &draft.text else { return Wanted::absent(path) };
            let wanted = Wanted::file(path, text.as_str(), draft.mode).owned_by(draft.owner);
            if draft.secret { wanted.secret() } else { wanted }
        });
        let masks = self.masks.iter().map(|unit| Wanted::link(format!("{UNITS}/{unit}"), "/dev/null"));
        let access = self
            .access
            .iter()
            .map(|(path, (mode, owner))| Wanted::setting(path, Some(&access::value(*mode, *owner))));
        let mut wanted: Vec<_> = files.chain(masks).chain(access).collect();
        if self.machine.is_running() {
            wanted.extend(self.masks.iter().map(|unit| Wanted::setting(format!("service {unit}"), None)));
            wanted.extend(self.parameters.iter().filter_map(|(key, value)| {
                let name = sysctl::normal(key);
                let path = format!("/proc/sys/{name}");
                // In a container all but the network's belong to the machine it runs on.
                let is_own = name.starts_with("net/") || !self.machine.is_container();
                (is_own && self.machine.exists(&path)).then(|| Wanted::setting(path, Some(value)))
            }));
        }
        wanted
    }

    /// Whether something is there already.
    pub(crate) fn has(&self, path: &str) -> bool {
        self.machine.exists(path)
    }

    /// A file's text as it is by now.
    fn text(&self, path: &str) -> Result<String> {
        if let Some(draft) = self.files.get(path) {
            return Ok(draft.text.clone().unwrap_or_default());
        }
        let bytes = self.machine.bytes(path)?.unwrap_or_default();
        String::from_utf8(bytes).map_err(|_| Unable::wrong(format!("{path}: not UTF-8, so it is not edited")))
    }

    fn edit(&mut self, path: &str, mode: u32, change: impl FnOnce(&str) -> String) -> Result<()> {
        let text = self.text(path)?;
        let (mode, owner) = match self.files.get(path) {
            Some(draft) => (draft.mode, draft.owner),
            None => self.attributes(path).unwrap_or((mode, (0, 0))),
        };
        let secret = self.files.get(path).is_some_and(|draft| draft.secret);
        let draft = Draft { text: Some(change(&text)), mode, owner, secret };
        self.files.insert(path.to_owned(), draft);
        Ok(())
    }

    fn attributes(&self, path: &str) -> Option<(u32, (u32, u32))> {
        let found = Attributes::of(&self.machine.place(path)?).ok()?;
        Some((found.mode, found.owner.unwrap_or_default()))
    }

    /// The number of a user or group in the tree's own files.
    fn id(&self, file: &str, name: &str) -> Result<u32> {
        let text = self.text(file)?;
        let mut rows = text.lines().map(|line| line.split(':').collect::<Vec<_>>());
        let row = rows.find(|row| row.first() == Some(&name));
        let id = row.and_then(|row| row.get(2)?.parse().ok());
        id.ok_or_else(|| Unable::wrong(format!("{file} has no {name}")))
    }
}

fn headed(text: &str) -> String {
    if text.is_empty() { HEADER.to_owned() } else { text.to_owned() }
}

fn octal(mode: &str) -> Result<u32> {
    u32::from_str_radix(mode, 8)
        .ok()
        .filter(|mode| *mode <= 0o7777)
        .ok_or_else(|| Unable::wrong(format!("`{mode}` is not a file mode")))
}

/// A path begins at the root, and whatever is written into a file is one line.
fn sound(remedy: &Remedy) -> Result<()> {
    let (path, words): (&str, Vec<&str>) = match remedy {
        Remedy::Access { path, .. } | Remedy::File { path, .. } => (path, Vec::new()),
        Remedy::Sysctl { key, value } => ("/", vec![key, value]),
        Remedy::Sshd { keyword, value } => ("/", vec![keyword, value]),
        Remedy::Module { name } | Remedy::Lock { name } => ("/", vec![name]),
        Remedy::Mask { unit } if unit.contains('/') => (unit.trim_start_matches('/'), vec![unit]),
        Remedy::Mask { unit } => ("/", vec![unit]),
        Remedy::Setting { path, key, value, section, .. } => {
            (path, vec![key, value, section.as_deref().unwrap_or("x")])
        }
        Remedy::Word { path, word, .. } => (path, vec![word]),
        Remedy::Mount { path, options } => (path, options.iter().map(String::as_str).collect()),
    };
    if !path.starts_with('/') {
        return Err(Unable::wrong(format!("`{path}` is not an absolute path")));
    }
    match words.iter().find(|word| word.is_empty() || word.contains(['\n', '\r', '\0'])) {
        Some(word) => Err(Unable::wrong(format!("{word:?} is more than one line, so it is not written"))),
        None => Ok(()),
    }
}
