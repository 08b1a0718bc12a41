//! Waivers: accepted vulnerabilities, each with a reason and an expiry date.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use delivery_records::Vulnerability;
use yaml::Field;

const DAY: Duration = Duration::from_hours(24);

/// The last second of the year 9999, the latest time that RFC 3339 can represent, since the Unix epoch.
const MAX_TIMESTAMP: Duration = Duration::from_secs(253_402_300_799);

/// Accepts a vulnerability until a given date.
#[derive(Clone, Debug, PartialEq)]
pub struct Waiver {
    /// The vulnerability's ID or any alias. Matching ignores case.
    pub id: String,
    /// The name of the package or its source package. `None` matches any package.
    pub package: Option<String>,
    /// The reason that the vulnerability is accepted.
    pub reason: String,
    /// The first instant at which the waiver is expired.
    pub expires_at: SystemTime,
}

impl Waiver {
    /// Reads `{id, package, reason, expires}`. `expires` is a date, and the waiver is valid through the end
    /// of that day in UTC.
    pub fn read(field: &Field) -> Option<Self> {
        let mut keys = field.mapping()?;
        let id = keys.required("id", Field::text);
        let package = keys.optional("package", Field::text);
        let reason = keys.required("reason", |field| {
            let reason_text = field.text()?;
            if reason_text.trim().is_empty() {
                field.report("a reason is required");
            }
            Some(reason_text)
        });

        let expires_at = keys.required("expires", |field| {
            let date_text = field.text()?;
            let day = values::time::parse_system_time(&format!("{date_text}T00:00:00Z"));
            if day.is_none() {
                field.report_with_hint(format!("`{date_text}` is not a date"), "use YEAR-MONTH-DAY");
            }
            let end = day? + DAY;
            Some(end.min(SystemTime::UNIX_EPOCH + MAX_TIMESTAMP))
        });
        keys.finish();
        Some(Self { id: id?, package, reason: reason?, expires_at: expires_at? })
    }

    /// Returns `expires_at` in RFC 3339.
    pub fn expiry(&self) -> String {
        values::time::format_seconds(self.expires_at)
    }

    /// Returns whether the waiver has not expired at `now`.
    pub fn is_active(&self, now: SystemTime) -> bool {
        self.expires_at > now
    }
}

/// A set of waivers, indexed for lookup by finding.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Waivers {
    /// The waiver with the latest expiry for each lowercased vulnerability ID and package.
    latest_waivers: HashMap<(String, Option<String>), Waiver>,
}

impl Waivers {
    /// Returns the matching waiver with the latest expiry, even if it has expired.
    pub fn find(&self, finding: &Vulnerability) -> Option<&Waiver> {
        let package = &finding.package;
        let packages = [None, Some(&package.name), package.source_name.as_ref()];
        let ids = [&finding.finding.check].into_iter().chain(&finding.aliases);
        let keys = ids.flat_map(|id| packages.map(|package| (id.to_ascii_lowercase(), package.cloned())));
        let matching_waivers = keys.filter_map(|key| self.latest_waivers.get(&key));
        matching_waivers.max_by_key(|waiver| waiver.expires_at)
    }
}

impl FromIterator<Waiver> for Waivers {
    fn from_iter<T: IntoIterator<Item = Waiver>>(waivers: T) -> Self {
        let mut latest_waivers: HashMap<_, Waiver> = HashMap::new();
        for waiver in waivers {
            let entry = latest_waivers.entry((waiver.id.to_ascii_lowercase(), waiver.package.clone()));
            let stored_waiver = entry.or_insert_with(|| waiver.clone());
            if waiver.expires_at >= stored_waiver.expires_at {
                *stored_waiver = waiver;
            }
        }
        Self { latest_waivers }
    }
}

#[cfg(test)]
mod tests {
    use yaml::Problems;

    use super::*;

    #[test]
    fn clamps_the_expiry_to_the_last_representable_second() {
        let tree = yaml::parse("{id: CVE-1, reason: not called, expires: \"9999-12-31\"}").unwrap();
        let problems = Problems::default();
        let waiver = Waiver::read(&Field::root(&tree, &problems)).unwrap();
        assert_eq!(waiver.expiry(), "9999-12-31T23:59:59Z");
    }

    #[test]
    fn reports_all_problems_of_invalid_waivers() {
        let tree = yaml::parse("- {id: CVE-1, reason: \"\", expires: soon}\n- id: CVE-2\n").unwrap();
        let problems = Problems::default();
        Field::root(&tree, &problems).list(Waiver::read);

        let messages: Vec<_> = problems.into_sorted().iter().map(ToString::to_string).collect();
        assert_eq!(
            messages,
            [
                "line 1 column 23: [0].reason: a reason is required",
                "line 1 column 36: [0].expires: `soon` is not a date; use YEAR-MONTH-DAY",
                "line 2 column 3: [1].expires: missing",
                "line 2 column 3: [1].reason: missing",
            ]
        );
    }
}
