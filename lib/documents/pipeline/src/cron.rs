//! Validates the cron expressions of Airflow: those of crontab(5), with the extensions of croniter.

use yaml::Field;

struct CronField {
    name: &'static str,
    min: u32,
    max: u32,
    /// The names of the values from `min` on.
    value_names: &'static str,
}

/// The index of the day of the month in [`FIELDS`].
const DAY: usize = 2;
/// The index of the day of the week in [`FIELDS`].
const WEEKDAY: usize = 4;

const FIELDS: [CronField; 7] = [
    CronField { name: "minute", min: 0, max: 59, value_names: "" },
    CronField { name: "hour", min: 0, max: 23, value_names: "" },
    CronField { name: "day of the month", min: 1, max: 31, value_names: "" },
    CronField {
        name: "month",
        min: 1,
        max: 12,
        value_names: "jan feb mar apr may jun jul aug sep oct nov dec",
    },
    CronField { name: "day of the week", min: 0, max: 7, value_names: "sun mon tue wed thu fri sat" },
    CronField { name: "second", min: 0, max: 59, value_names: "" },
    CronField { name: "year", min: 1970, max: 2099, value_names: "" },
];

const PRESETS: [(&str, &str); 10] = [
    ("@once", "@once"),
    ("@continuous", "@continuous"),
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
    ("@quarterly", "0 0 1 */3 *"),
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
];

/// Decodes a cron expression, and replaces its names with numbers.
pub(crate) fn decode(field: &Field) -> Option<String> {
    normalize(field.text()?.trim()).map_err(|reason| field.report(reason)).ok()
}

fn normalize(text: &str) -> Result<String, String> {
    if text.starts_with('@') {
        let preset = PRESETS.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
        let names = PRESETS.map(|(name, _)| name).join(", ");
        return preset
            .map(|(_, fields)| (*fields).to_owned())
            .ok_or(format!("expected five fields, or one of {names}"));
    }

    let parts: Vec<_> = text.split_whitespace().collect();
    if !(5..=FIELDS.len()).contains(&parts.len()) {
        return Err("expected five fields: minute, hour, day of the month, month, day of the week".into());
    }

    let normalize_part = |(index, part): (usize, &&str)| {
        let field = &FIELDS[index];
        let CronField { name, min, max, .. } = field;
        field.normalize(index, &part.to_ascii_uppercase()).ok_or_else(|| {
            let part = values::units::excerpt(part);
            format!(
                "`{part}` is not a valid {name}: use *, {min}-{max}, steps such as */5, lists with commas"
            )
        })
    };
    Ok(parts.iter().enumerate().map(normalize_part).collect::<Result<Vec<_>, _>>()?.join(" "))
}

impl CronField {
    /// Normalizes the upper-case text of the field at `index` in [`FIELDS`]; `None` if it is invalid. As a day of the
    /// month, `L` is the last day, and `15W` is the working day nearest to the 15th.
    fn normalize(&self, index: usize, text: &str) -> Option<String> {
        if text == "?" && matches!(index, DAY | WEEKDAY) {
            return Some("*".to_owned());
        }
        if index == DAY
            && let Some(day) = text.strip_suffix('W').or(text.strip_prefix('W'))
        {
            return Some(format!("{}W", self.value(day)?));
        }

        let item = |item: &str| match index {
            DAY if item == "L" => Some(item.to_owned()),
            DAY => self.range(&item.replace("-L", "-31")),
            WEEKDAY if text.contains(['#', 'L']) => self.nth_weekday(item),
            _ => self.range(item),
        };
        Some(text.split(',').map(item).collect::<Option<Vec<_>>>()?.join(","))
    }

    /// Normalizes `L5`, the last Friday of the month, or `FRI#2`, the second. These do not mix with plain days.
    fn nth_weekday(&self, item: &str) -> Option<String> {
        let Some((days, nth)) = item.split_once('#') else {
            return Some(format!("L{}", self.value(item.strip_prefix('L')?)?));
        };
        let nth = number(nth).filter(|nth| (1..=5).contains(nth))?;
        let (first, last) = days.split_once('-').unwrap_or((days, days));
        let first = self.value(first)?;
        let last = self.value(last)?;
        let days = first..=if last < first { last + 7 } else { last };
        Some(days.map(|day| format!("{}#{nth}", day % 7)).collect::<Vec<_>>().join(","))
    }

    fn range(&self, item: &str) -> Option<String> {
        let (range, step) = item.split_at(item.find('/').unwrap_or(item.len()));
        if !step.is_empty() && number(&step[1..])? == 0 {
            return None;
        }

        Some(match range.split_once('-') {
            None if range == "*" => item.to_owned(),
            None => format!("{}{step}", self.value(range)?),
            // Sunday is both 0 and 7. At the end of a range of weekdays, it must be 7.
            Some((first, "SUN")) if self.max == 7 && self.value(first)? > 0 => {
                format!("{}-7{step}", self.value(first)?)
            }
            Some((first, last)) => format!("{}-{}{step}", self.value(first)?, self.value(last)?),
        })
    }

    fn value(&self, text: &str) -> Option<u32> {
        let mut names = (self.min..).zip(self.value_names.split_whitespace());
        let named =
            names.find_map(|(value, name)| if name.eq_ignore_ascii_case(text) { Some(value) } else { None });
        named.or_else(|| number(text).filter(|value| (self.min..=self.max).contains(value)))
    }
}

fn number(text: &str) -> Option<u32> {
    if text.starts_with('+') { None } else { text.parse().ok() }
}
