//! What is kept of changes, so that the last one can be undone.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cli::{Context, Error};
use files::Attributes;
use nifi::PropertyDefaults;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::parameters::{self, Update, Updates};

/// The longest file we keep.
const KEPT_BYTES: u64 = 512 << 20;
/// The newest form of what is kept.
const VERSION: u64 = 1;

/// What an apply found and left.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Kept {
    /// The flow before; null if there was none.
    pub(crate) before: Option<Value>,
    /// What the flow said afterwards.
    pub(crate) after: BTreeMap<String, String>,
    /// What the flow was to be, while nobody knows what it is; null once that is known.
    #[serde(default)]
    pub(crate) wanted: Option<Value>,
    /// Whether there were parameters of its name before: then undo leaves them there.
    #[serde(default)]
    pub(crate) had_parameters: bool,
    /// The changes of parameters that undo can revert.
    #[serde(default)]
    pub(crate) parameters: Updates,
    /// The NiFi that was changed; absent in the journals of earlier releases.
    #[serde(default)]
    pub(crate) url: Option<String>,
}

/// The settings of a flow, by component and name.
pub(crate) type Lines = BTreeMap<String, String>;

/// The live flow and its parameters.
pub(crate) struct Observed<'a> {
    pub(crate) lines: Lines,
    parameters: Option<&'a BTreeMap<String, Value>>,
    defaults: &'a PropertyDefaults,
}

impl<'a> Observed<'a> {
    pub(crate) fn new(
        flow: Option<&Value>,
        parameters: Option<&'a BTreeMap<String, Value>>,
        defaults: &'a PropertyDefaults,
    ) -> Self {
        let mut observed = Self { lines: Lines::new(), parameters, defaults };
        observed.lines = observed.lines_of(flow);
        observed
    }

    /// Returns the lines of another flow, to be compared with the live ones.
    pub(crate) fn lines_of(&self, flow: Option<&Value>) -> Lines {
        flow.map_or_else(Lines::new, |flow| nifi::flatten_settings(&nifi::rendered_part(flow), self.defaults))
    }

    fn is(&self, flow: Option<&Value>) -> bool {
        self.lines_of(flow) == self.lines
    }

    fn parameter(&self, name: &str) -> Option<&Value> {
        self.parameters?.get(name)
    }

    fn has_parameter(&self, name: &str, parameter: Option<&Value>) -> bool {
        let live = self.parameter(name);
        live.is_some() == parameter.is_some() && parameters::value(live) == parameters::value(parameter)
    }
}

impl Kept {
    pub(crate) fn is_for(&self, url: &str) -> bool {
        self.url.as_deref().is_none_or(|recorded| recorded == url)
    }

    /// Records the changes of an apply. Those of a resumed one keep their old values.
    pub(crate) fn add(&mut self, flow: &Value, updates: &Updates) {
        self.wanted = Some(flow.clone());
        for (name, update) in updates {
            if let Some(update) = update.redacted() {
                let journaled = self.parameters.entry(name.clone()).or_insert_with(|| update.clone());
                journaled.after = update.after;
            }
        }
    }

    /// Returns the updates that restore the parameters.
    pub(crate) fn reverts(&self, observed: &Observed) -> Updates {
        let changed = self
            .parameters
            .iter()
            .filter(|(name, update)| !observed.has_parameter(name, update.before.as_ref()));
        let reverts = changed.map(|(name, update)| {
            let live = observed.parameter(name).map(parameters::writable);
            (name.clone(), Update { before: live, after: update.before.clone() })
        });
        reverts.collect()
    }

    /// Whether the live state is what the apply left, or what a killed undo has made of it.
    fn explains(&self, observed: &Observed) -> bool {
        let mut lines = observed.lines.clone();
        if self.url.is_none() {
            // Earlier releases recorded nothing of the groups themselves.
            lines.retain(|name, _| !name.contains(nifi::GROUP_KEY) || self.after.contains_key(name));
        }
        let is_known = |(name, update): (&String, &Update)| {
            [&update.before, &update.after].iter().any(|known| observed.has_parameter(name, known.as_ref()))
        };
        (lines == self.after || observed.is(self.before.as_ref())) && self.parameters.iter().all(is_known)
    }
}

/// The files: a change that is only begun does not take the place of the last that was made.
pub(crate) struct Place {
    pipeline: String,
    made: PathBuf,
    begun: PathBuf,
}

impl Place {
    /// Of a pipeline in a group: each NiFi's outermost has an identifier of its own.
    pub(crate) fn of(keep: &Path, pipeline: &str, within: &str) -> Self {
        let name = format!("{pipeline}-{}", &files::sha256_hex(within.as_bytes())[..12]);
        Self {
            pipeline: pipeline.to_owned(),
            made: keep.join(format!("{name}.json")),
            begun: keep.join(format!("{name}.begun.json")),
        }
    }

    /// Whether the pipeline has a journal, but only for another NiFi or parent group.
    pub(crate) fn is_only_for_other_parents(&self) -> bool {
        let is_journal = |name: &str| {
            let hash =
                name.strip_prefix(&format!("{}-", self.pipeline)).and_then(|rest| rest.split_once('.'));
            hash.is_some_and(|(hash, _)| {
                hash.len() == 12 && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
            })
        };
        let mut files =
            self.made.parent().and_then(|keep| keep.read_dir().ok()).into_iter().flatten().flatten();
        !self.made.exists()
            && !self.begun.exists()
            && files.any(|file| is_journal(&file.file_name().to_string_lossy()))
    }

    /// Returns the apply that was killed or failed after it had changed something.
    pub(crate) fn unfinished(&self, observed: &Observed) -> Option<Kept> {
        read(&self.begun).ok().flatten().filter(|kept| is_under_way(kept, observed))
    }

    /// Keeps what a change is about to replace.
    pub(crate) fn begin(&self, kept: &Kept) -> cli::Result<()> {
        write(&self.begun, kept)
    }

    /// The change is made.
    pub(crate) fn finish(&self, kept: &Kept) -> cli::Result<()> {
        write(&self.made, kept)?;
        remove(&self.begun)
    }

    /// The change that left the flow as it is there; none if somebody else did.
    pub(crate) fn last(&self, observed: &Observed) -> cli::Result<Option<Kept>> {
        let (begun, made) = (read(&self.begun)?, read(&self.made)?);
        let has_changed_nothing =
            |kept: &Kept| observed.is(kept.before.as_ref()) && kept.reverts(observed).is_empty();
        if made.is_none() && begun.as_ref().is_none_or(has_changed_nothing) {
            let why = format!("nothing to undo: there is no {}", self.made.display());
            return Err(Error::invalid("undoing the last change", why));
        }
        let begun = begun.filter(|kept| is_under_way(kept, observed));
        Ok(begun.or_else(|| made.filter(|kept| kept.explains(observed))))
    }

    /// A change is undone; the one before it stays, if it is still there.
    pub(crate) fn forget(&self, kept: &Kept) -> cli::Result<()> {
        if kept.wanted.is_none() {
            remove(&self.made)?;
        }
        remove(&self.begun)
    }
}

/// Whether the live state lies between the start and the goal of an apply, and is not its start.
fn is_under_way(kept: &Kept, observed: &Observed) -> bool {
    if observed.is(kept.before.as_ref()) {
        !kept.reverts(observed).is_empty()
    } else {
        observed.is(kept.wanted.as_ref())
    }
}

fn read(path: &Path) -> cli::Result<Option<Kept>> {
    if !path.exists() {
        return Ok(None);
    }
    let text = files::read_versioned(path, KEPT_BYTES, VERSION).context("reading the last change")?;
    serde_json::from_slice(&text).invalid(format!("reading {}", path.display()))
}

fn write(path: &Path, kept: &Kept) -> cli::Result<()> {
    let doing = format!("writing {}", path.display());
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).context(&doing)?;
    }
    let text = serde_json::to_vec(kept).invalid(&doing)?;
    files::replace(path, &text, &Attributes::mode(0o600)).context(doing)
}

fn remove(path: &Path) -> cli::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).context(format!("removing {}", path.display()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn flow(processor: &str) -> Value {
        json!({"flowContents": {"name": "shop", "processors": [{"identifier": nifi::uuid(processor), "name": processor, "type": "T"}]}})
    }

    fn said(flow: &Value) -> BTreeMap<String, String> {
        nifi::flatten_settings(flow, &PropertyDefaults::default())
    }

    #[test]
    fn what_one_nifi_had_is_not_put_back_into_another() {
        let keep = Path::new("/keep");
        assert_ne!(Place::of(keep, "shop", "a").made, Place::of(keep, "shop", "b").made);
        assert_eq!(Place::of(keep, "shop", "../../a").made.parent(), Some(keep));
    }

    #[test]
    fn a_change_that_fails_takes_no_undo_away_and_one_that_is_cut_off_has_its_own() {
        let folder = tempfile::tempdir().unwrap();
        let place = Place::of(folder.path(), "shop", "root");
        let defaults = PropertyDefaults::default();
        let last = |there: &Value| place.last(&Observed::new(Some(there), None, &defaults));
        let [a, b, c, d] = ["a", "b", "c", "d"].map(flow);
        assert_eq!(last(&a).unwrap_err().status(), 2);

        let good = Kept { before: Some(a.clone()), after: said(&b), ..Kept::default() };
        place.begin(&Kept { before: Some(a.clone()), wanted: Some(b.clone()), ..Kept::default() }).unwrap();
        place.finish(&good).unwrap();
        assert_eq!(last(&b).unwrap().as_ref(), Some(&good));

        let begun = Kept { before: Some(b.clone()), wanted: Some(c.clone()), ..Kept::default() };
        place.begin(&begun).unwrap();
        // It failed, it was cut off after the change, somebody else was there.
        assert_eq!(last(&b).unwrap().as_ref(), Some(&good));
        assert_eq!(last(&c).unwrap().as_ref(), Some(&begun));
        assert_eq!(last(&d).unwrap(), None);
        // A killed undo can be finished.
        assert_eq!(last(&a).unwrap().as_ref(), Some(&good));
        // Whoever goes on after one that was cut off can undo both.
        let found = |there: &Value| place.unfinished(&Observed::new(Some(there), None, &defaults));
        assert_eq!([found(&c), found(&b)], [Some(begun.clone()), None]);

        place.forget(&begun).unwrap();
        assert_eq!(last(&b).unwrap().as_ref(), Some(&good));
        place.forget(&good).unwrap();
        assert_eq!(last(&b).unwrap_err().status(), 2);
    }
}
