//! The types of cleaning rules and of their arguments.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};
use values::units::{Span, excerpt};

use crate::expressions::SecretRef;
use crate::field_path::FieldPath;

/// A cleaning rule. A field is either top-level, `name`, or nested, `meta.name` or `/meta/name`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Rule {
    /// Rejects a row in which one of these fields is missing, null or an empty string.
    Require(Vec<FieldPath>),
    /// Keeps only these fields.
    Keep(Vec<FieldPath>),
    /// Removes these fields.
    Drop(Vec<FieldPath>),
    /// Renames fields. Maps each old name to its new name.
    Rename(BTreeMap<FieldPath, FieldPath>),
    /// Copies fields. Maps each new field to the field that it copies.
    Copy(BTreeMap<FieldPath, FieldPath>),
    /// Builds new text fields from templates such as `{first} {last}`.
    Format(BTreeMap<FieldPath, Template>),
    /// Converts fields to a type: int, decimal, decimal(12,2), bool, text, timestamp,
    /// timestamp:FORMAT|FORMAT.
    #[cfg_attr(feature = "schema", schemars(with = "BTreeMap<FieldPath, String>"))]
    Cast(BTreeMap<FieldPath, Cast>),
    /// Sets fields that are missing or null.
    Default(BTreeMap<FieldPath, Scalar>),
    /// Removes leading and trailing whitespace.
    Trim(Vec<FieldPath>),
    /// Converts text to lower case.
    Lower(Vec<FieldPath>),
    /// Converts text to upper case.
    Upper(Vec<FieldPath>),
    /// Requires numbers to be within inclusive bounds: `0..100`, `0..`, `..100`.
    #[cfg_attr(feature = "schema", schemars(with = "BTreeMap<FieldPath, String>"))]
    Range(BTreeMap<FieldPath, Range>),
    /// Requires text to match a regular expression.
    Match(BTreeMap<FieldPath, String>),
    /// Requires each field to have one of the listed values.
    OneOf(BTreeMap<FieldPath, Vec<Scalar>>),
    /// Masks text except for this many trailing characters.
    Mask(BTreeMap<FieldPath, u32>),
    /// Replaces values with their HMAC-SHA-256 in hexadecimal.
    Hash(Hash),
    /// Drops rows in which a field has one of the listed values.
    Discard(BTreeMap<FieldPath, Vec<Scalar>>),
    /// Drops old rows. Maps a time field to the maximum age.
    #[cfg_attr(feature = "schema", schemars(with = "BTreeMap<FieldPath, String>"))]
    Purge(BTreeMap<FieldPath, Span>),
    /// Drops rows whose key has been seen before.
    Dedupe(Dedupe),
    /// Replaces the row with the output of a jq expression, or drops it if there is no output.
    Jq(String),
    /// Validates the row against the JSON Schema in this file.
    Schema(String),
}

pub(super) const RULE_NAMES: [&str; 21] = [
    "require", "keep", "drop", "rename", "copy", "format", "cast", "default", "trim", "lower", "upper",
    "range", "match", "one_of", "mask", "hash", "discard", "purge", "dedupe", "jq", "schema",
];

/// Returns the fields that the rules expect in input rows, each with the rule that names it. Leaves out
/// fields that an earlier rule creates or gives a default.
pub fn expected_fields(rules: &[Rule]) -> ndjson::FieldNameChecker {
    let mut field_checker = ndjson::FieldNameChecker::new();
    let mut created_fields = Vec::<&FieldPath>::new();
    for rule in rules {
        // The fields that come out of an expression are unknown.
        if matches!(rule, Rule::Jq(_)) {
            break;
        }

        let fields = rule.fields();
        for field in
            fields.into_iter().filter(|field| !created_fields.iter().any(|parent| field.is_within(parent)))
        {
            // Cannot fail: a `FieldPath` always formats as a valid path.
            let _ = field_checker.add_field(rule.name(), &field.lookup_path());
        }
        match rule {
            Rule::Rename(names) => created_fields.extend(names.values()),
            Rule::Copy(names) => created_fields.extend(names.keys()),
            Rule::Format(templates) => created_fields.extend(templates.keys()),
            Rule::Default(values) => created_fields.extend(values.keys()),
            _ => {}
        }
    }

    field_checker
}

/// The settings of the `hash` rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Hash {
    /// The fields to hash.
    pub fields: Vec<FieldPath>,
    /// The source of the HMAC key: `env:NAME` or `file:PATH`; null if the key is supplied at run time.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub key: Option<SecretRef>,
}

/// The settings of the `dedupe` rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Dedupe {
    /// The fields that identify duplicate rows.
    pub key: Vec<FieldPath>,
    /// The maximum number of keys to remember.
    #[serde(default = "crate::defaults::dedupe_last")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 10_000_000)))]
    pub last: u32,
    /// The maximum time between two rows that count as duplicates; null for no limit.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub within: Option<Span>,
    /// The field with the row's time; null unless `within` is set.
    pub time: Option<FieldPath>,
}

/// An integer, a boolean or a string.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum Scalar {
    /// A whole number that a rule compares a field with, or sets it to.
    Int(i64),
    /// A `true` or `false` that a rule compares a field with, or sets it to.
    Bool(bool),
    /// A string that a rule compares a field with, or sets it to.
    Text(String),
}

impl Rule {
    /// Returns the fields that the rule expects in a row.
    pub fn fields(&self) -> Vec<&FieldPath> {
        match self {
            Self::Require(fields)
            | Self::Keep(fields)
            | Self::Drop(fields)
            | Self::Trim(fields)
            | Self::Lower(fields)
            | Self::Upper(fields) => fields.iter().collect(),
            Self::Rename(names) => names.keys().collect(),
            Self::Copy(names) => names.values().collect(),
            Self::Format(templates) => templates.values().flat_map(Template::fields).collect(),
            Self::Cast(fields) => fields.keys().collect(),
            Self::Range(fields) => fields.keys().collect(),
            Self::Match(fields) => fields.keys().collect(),
            Self::OneOf(fields) | Self::Discard(fields) => fields.keys().collect(),
            Self::Mask(fields) => fields.keys().collect(),
            Self::Purge(fields) => fields.keys().collect(),
            Self::Hash(hash) => hash.fields.iter().collect(),
            Self::Dedupe(dedupe) => dedupe.key.iter().chain(&dedupe.time).collect(),
            Self::Default(_) | Self::Schema(_) | Self::Jq(_) => Vec::new(),
        }
    }

    /// Splits a rule that treats its fields independently into one rule per field. Returns any other rule
    /// unchanged.
    pub fn split(self) -> Vec<Self> {
        fn per_item<T, C: FromIterator<T>>(
            items: impl IntoIterator<Item = T>,
            rule: impl Fn(C) -> Rule,
        ) -> Vec<Rule> {
            items.into_iter().map(|item| rule(std::iter::once(item).collect())).collect()
        }

        match self {
            Self::Require(fields) => per_item(fields, Self::Require),
            Self::Drop(fields) => per_item(fields, Self::Drop),
            Self::Trim(fields) => per_item(fields, Self::Trim),
            Self::Lower(fields) => per_item(fields, Self::Lower),
            Self::Upper(fields) => per_item(fields, Self::Upper),
            Self::Cast(fields) => per_item(fields, Self::Cast),
            Self::Default(fields) => per_item(fields, Self::Default),
            Self::Range(fields) => per_item(fields, Self::Range),
            Self::Match(fields) => per_item(fields, Self::Match),
            Self::OneOf(fields) => per_item(fields, Self::OneOf),
            Self::Mask(fields) => per_item(fields, Self::Mask),
            Self::Discard(fields) => per_item(fields, Self::Discard),
            Self::Purge(fields) => per_item(fields, Self::Purge),
            Self::Hash(Hash { fields, key }) => {
                per_item(fields, |fields| Self::Hash(Hash { fields, key: key.clone() }))
            }
            rule => vec![rule],
        }
    }

    /// Returns the rule's name as written in a document.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Require(_) => "require",
            Self::Keep(_) => "keep",
            Self::Drop(_) => "drop",
            Self::Rename(_) => "rename",
            Self::Copy(_) => "copy",
            Self::Format(_) => "format",
            Self::Cast(_) => "cast",
            Self::Default(_) => "default",
            Self::Trim(_) => "trim",
            Self::Lower(_) => "lower",
            Self::Upper(_) => "upper",
            Self::Range(_) => "range",
            Self::Match(_) => "match",
            Self::OneOf(_) => "one_of",
            Self::Mask(_) => "mask",
            Self::Hash(_) => "hash",
            Self::Discard(_) => "discard",
            Self::Purge(_) => "purge",
            Self::Dedupe(_) => "dedupe",
            Self::Jq(_) => "jq",
            Self::Schema(_) => "schema",
        }
    }
}

impl Scalar {
    /// Formats the value as JSON.
    pub fn to_json(&self) -> String {
        match self {
            Self::Int(number) => number.to_string(),
            Self::Bool(flag) => flag.to_string(),
            Self::Text(text) => serde_json::Value::from(text.as_str()).to_string(),
        }
    }
}

/// Text with field placeholders in braces. `{{` and `}}` are literal braces.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Template(#[cfg_attr(feature = "schema", schemars(with = "String"))] pub Vec<Segment>);

/// A segment of a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Segment {
    /// Literal text that is copied to the output unchanged.
    Text(String),
    /// A `{field}` placeholder, replaced with the field's value in the row.
    Field(FieldPath),
}

impl Template {
    /// Returns the fields in braces.
    pub fn fields(&self) -> impl Iterator<Item = &FieldPath> {
        self.0.iter().filter_map(|segment| match segment {
            Segment::Field(path) => Some(path),
            Segment::Text(_) => None,
        })
    }
}

impl FromStr for Template {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let syntax_error =
            || format!("`{}`: write a field in braces, and a literal brace twice", excerpt(text));
        let mut segments = Vec::new();
        let mut literal = String::new();
        let mut unparsed_text = text;
        while let Some(index) = unparsed_text.find(['{', '}']) {
            literal.push_str(&unparsed_text[..index]);
            let brace = &unparsed_text[index..=index];
            unparsed_text = &unparsed_text[index + 1..];
            if let Some(after) = unparsed_text.strip_prefix(brace) {
                literal.push_str(brace);
                unparsed_text = after;
                continue;
            }

            let (field, after) =
                unparsed_text.split_once('}').filter(|_| brace == "{").ok_or_else(syntax_error)?;
            if field.contains('{') {
                return Err(syntax_error());
            }

            let field = field.parse()?;
            if !literal.is_empty() {
                segments.push(Segment::Text(std::mem::take(&mut literal)));
            }

            segments.push(Segment::Field(field));
            unparsed_text = after;
        }

        literal.push_str(unparsed_text);
        if !literal.is_empty() {
            segments.push(Segment::Text(literal));
        }
        Ok(Self(segments))
    }
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|segment| match segment {
            Segment::Text(text) => f.write_str(&text.replace('{', "{{").replace('}', "}}")),
            Segment::Field(field) => write!(f, "{{{field}}}"),
        })
    }
}

/// The target type of a cast.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cast {
    /// Converts the field to an integer: `int`.
    Int,
    /// An exact decimal, optionally with precision and scale.
    Decimal(Option<(u8, u8)>),
    /// Converts the field to a boolean: `bool`.
    Bool,
    /// Converts the field to a string: `text`.
    Text,
    /// An RFC 3339 time in UTC. The input is parsed with the first of these formats that matches, or as RFC
    /// 3339 if there are none.
    Timestamp(Vec<String>),
}

impl FromStr for Cast {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let syntax_error = || {
            format!(
                "`{}` is not one of: int, decimal, decimal(12,2), bool, text, timestamp, timestamp:FORMAT|FORMAT",
                excerpt(text)
            )
        };

        let formats = text.strip_prefix("timestamp:");
        let decimal_arguments = text.strip_circumfix("decimal(", ')');
        match (text, decimal_arguments, formats) {
            ("int", ..) => Ok(Self::Int),
            ("decimal", ..) => Ok(Self::Decimal(None)),
            ("bool", ..) => Ok(Self::Bool),
            ("text", ..) => Ok(Self::Text),
            ("timestamp", ..) => Ok(Self::Timestamp(Vec::new())),
            (_, Some(digits), _) => {
                let (precision, scale) = digits.split_once(',').ok_or_else(syntax_error)?;
                let precision: u8 = precision.trim().parse().map_err(|_| syntax_error())?;
                let scale: u8 = scale.trim().parse().map_err(|_| syntax_error())?;
                if precision == 0 || precision > 38 || scale > precision {
                    return Err(
                        "a decimal has 1 to 38 digits, and not more after the point than in all".to_owned()
                    );
                }
                Ok(Self::Decimal(Some((precision, scale))))
            }
            (_, _, Some(formats)) if formats.split('|').all(|format| !format.is_empty()) => {
                Ok(Self::Timestamp(formats.split('|').map(str::to_owned).collect()))
            }
            _ => Err(syntax_error()),
        }
    }
}

impl fmt::Display for Cast {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int => f.write_str("int"),
            Self::Decimal(None) => f.write_str("decimal"),
            Self::Decimal(Some((precision, scale))) => write!(f, "decimal({precision},{scale})"),
            Self::Bool => f.write_str("bool"),
            Self::Text => f.write_str("text"),
            Self::Timestamp(formats) if formats.is_empty() => f.write_str("timestamp"),
            Self::Timestamp(formats) => write!(f, "timestamp:{}", formats.join("|")),
        }
    }
}

/// Inclusive numeric bounds, with their digits as written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    /// The lower bound, if any.
    pub min: Option<Decimal>,
    /// The upper bound, if any.
    pub max: Option<Decimal>,
}

impl FromStr for Range {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let syntax_error = || format!("`{}` is not a range such as 0..100, 0.. or ..99.5", excerpt(text));
        let (min, max) = text.split_once("..").ok_or_else(syntax_error)?;
        let bound = |text: &str| match text {
            "" => Ok(None),
            text => Decimal::parse(text).map(Some).ok_or_else(syntax_error),
        };
        let range = Self { min: bound(min)?, max: bound(max)? };

        match (&range.min, &range.max) {
            (None, None) => Err(syntax_error()),
            (Some(min), Some(max)) if min > max => Err(format!("the range `{}` is empty", excerpt(text))),
            _ => Ok(range),
        }
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bound = |bound: &Option<Decimal>| bound.as_ref().map_or_default(ToString::to_string);
        write!(f, "{}..{}", bound(&self.min), bound(&self.max))
    }
}

macro_rules! serialize_as_string {
    ($($kind:ty),*) => {
        $(impl Serialize for $kind {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        })*
    };
}
serialize_as_string!(Template, Cast, Range);

pub use values::Decimal;
