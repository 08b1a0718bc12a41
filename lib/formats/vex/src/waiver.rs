//! A finding somebody has taken the responsibility for, for a while.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use humantime::Timestamp;
use image_records::Vulnerability;
use yaml::Field;

const DAY: Duration = Duration::from_hours(24);

/// The last second that can be written, from 1970 on.
const LAST: Duration = Duration::from_secs(253_402_300_799);

/// Says that a vulnerability may stay until a day, and why.
#[derive(Clone, Debug, PartialEq)]
pub struct Waiver {
    /// Any of the vulnerability's names, in any case.
    pub id: String,
    /// The package or its source; `None` means any.
    pub package: Option<String>,
    /// Why it may stay.
    pub reason: String,
    /// The first moment at which it may not.
    pub until: Timestamp,
}

impl Waiver {
    /// Reads `{id, package, reason, expires}`; `expires` is a day, and holds to its end.
    pub fn read(field: &Field) -> Option<Self> {
        let mut keys = field.mapping()?;
        let id = keys.required("id", Field::text);
        let package = keys.optional("package", Field::text);
        let reason = keys.required("reason", |field| {
            let text = field.text()?;
            if text.trim().is_empty() {
                field.report("a reason is required");
            }
            Some(text)
        });
        let until = keys.required("expires", |field| {
            let text = field.text()?;
            let day = format!("{text}T00:00:00Z").parse::<Timestamp>().ok();
            if day.is_none() {
                field.report_with_hint(format!("`{text}` is not a date"), "use YEAR-MONTH-DAY");
            }
            let end = SystemTime::from(day?) + DAY;
            Some(Timestamp::from(end.min(SystemTime::UNIX_EPOCH + LAST)))
        });
        keys.finish();
        Some(Self { id: id?, package, reason: reason?, until: until? })
    }

    /// Whether it still holds.
    pub fn holds(&self, now: SystemTime) -> bool {
        SystemTime::from(self.until) > now
    }
}

/// Waivers, as findings ask for them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Waivers {
    /// By the vulnerability, in small letters, and the package, those that hold the longest.
    longest: HashMap<(String, Option<String>), Waiver>,
}

impl Waivers {
    /// The one about this finding that holds the longest.
    pub fn of(&self, found: &Vulnerability) -> Option<&Waiver> {
        let package = &found.package;
        let packages = [None, Some(&package.name), package.source_name.as_ref()];
        let ids = [&found.finding.check].into_iter().chain(&found.aliases);
        let keys = ids.flat_map(|id| packages.map(|package| (id.to_ascii_lowercase(), package.cloned())));
        let covering = keys.filter_map(|key| self.longest.get(&key));
        covering.max_by_key(|waiver| SystemTime::from(waiver.until))
    }
}

impl FromIterator<Waiver> for Waivers {
    fn from_iter<T: IntoIterator<Item = Waiver>>(waivers: T) -> Self {
        let mut longest: HashMap<_, Waiver> = HashMap::new();
        for waiver in waivers {
            let known = longest.entry((waiver.id.to_ascii_lowercase(), waiver.package.clone()));
            let known = known.or_insert_with(|| waiver.clone());
            if SystemTime::from(waiver.until) >= SystemTime::from(known.until) {
                *known = waiver;
            }
        }
        Self { longest }
    }
}

#[cfg(test)]
mod tests {
    use yaml::Problems;

    use super::*;

    #[test]
    fn the_last_of_all_days_has_an_end_that_can_be_written() {
        let tree = yaml::parse("{id: CVE-1, reason: not called, expires: \"9999-12-31\"}").unwrap();
        let problems = Problems::default();
        let waiver = Waiver::read(&Field::root(&tree, &problems)).unwrap();
        assert_eq!(waiver.until.to_string(), "9999-12-31T23:59:59Z");
    }

    #[test]
    fn a_waiver_without_reason_or_end_is_refused_with_all_else_that_is_wrong() {
        let tree = yaml::parse("- {id: CVE-1, reason: \"\", expires: soon}\n- id: CVE-2\n").unwrap();
        let problems = Problems::default();
        Field::root(&tree, &problems).list(Waiver::read);
        let found: Vec<_> = problems.into_sorted().iter().map(ToString::to_string).collect();
        assert_eq!(
            found,
            [
                "line 1 column 23: [0].reason: a reason is required",
                "line 1 column 36: [0].expires: `soon` is not a date; use YEAR-MONTH-DAY",
                "line 2 column 3: [1].expires: missing",
                "line 2 column 3: [1].reason: missing",
            ]
        );
    }
}
