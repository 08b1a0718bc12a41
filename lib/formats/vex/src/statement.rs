//! What somebody has said, whatever the form of the document.

use std::collections::HashMap;

use image_records::Vulnerability;
use sbom::Purl;
use serde::Deserialize;
use serde_json::Value;
use text_input::ForeignFormat;

use crate::product::{Product, keys_of};
use crate::{Error, Subject, csaf, cyclonedx, openvex};

/// Statements of one document, later ones last.
#[derive(Clone, Debug)]
pub struct Vex {
    statements: Vec<Statement>,
    /// The vulnerabilities by each of their names, in small letters: those that have all names in
    /// common are one.
    vulnerabilities: HashMap<String, Vec<usize>>,
    /// Where something is said of a vulnerability and a thing, in the order of the statements.
    places: HashMap<(usize, String), Vec<Place>>,
}

/// A product of a statement, and the part of it that is meant; `None` for the whole.
#[derive(Clone, Copy, Debug)]
struct Place {
    statement: usize,
    product: usize,
    part: Option<usize>,
}

/// What is said of a vulnerability in some products.
#[derive(Clone, Debug)]
pub struct Statement {
    /// All names of the vulnerability.
    pub(crate) names: Vec<String>,
    pub(crate) products: Vec<Product>,
    /// Whether the products have the fault.
    pub status: Status,
    /// Why they have it not, in the form's own words or free text; `None` if it is not said.
    pub why: Option<String>,
    pub(crate) timestamp: Option<String>,
}

/// Whether a product has a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// It has not.
    NotAffected,
    /// It has.
    Affected,
    /// This version has it no more.
    Fixed,
    /// Nobody knows yet.
    UnderInvestigation,
}

impl Vex {
    /// Reads OpenVEX or CSAF, or `CycloneDX` as JSON or XML, inside of a signed statement as well.
    ///
    /// # Errors
    /// Fails if it is none of these.
    pub fn parse(text: &[u8]) -> Result<Self, Error> {
        let words = str::from_utf8(text).unwrap_or_default();
        let document = match serde_json::from_slice(text) {
            Ok(document) => sbom::unwrap_envelopes(document),
            Err(error) => match cyclonedx::of_xml(words)? {
                Some(document) => document,
                None => {
                    return Err(ForeignFormat::detect_text(words).map_or(Error::Json(error), Error::Foreign));
                }
            },
        };
        let context = document["@context"].as_str().unwrap_or_default();
        let mut statements = if context.starts_with("https://openvex.dev/ns") {
            openvex::read(document)?
        } else if document["document"].get("csaf_version").is_some() {
            csaf::read(&document)
        } else if document["bomFormat"] == "CycloneDX" && document["vulnerabilities"].is_array() {
            cyclonedx::read(&document)
        } else if document["bomFormat"] == "CycloneDX" {
            return Err(Error::Silent);
        } else {
            return Err(Error::Unknown);
        };
        // The newest word counts, and of the same age the last one.
        statements.sort_by_cached_key(Statement::made_us);
        Ok(Self::of(statements))
    }

    fn of(statements: Vec<Statement>) -> Self {
        let mut numbers: HashMap<Vec<String>, usize> = HashMap::new();
        let mut places: HashMap<(usize, String), Vec<Place>> = HashMap::new();
        for (number, statement) in statements.iter().enumerate() {
            let names = statement.names.iter().map(|name| name.to_ascii_lowercase()).collect();
            let next = numbers.len();
            let vulnerability = *numbers.entry(names).or_insert(next);
            for (product, said) in statement.products.iter().enumerate() {
                for (part, key) in said.keys() {
                    let place = Place { statement: number, product, part };
                    places.entry((vulnerability, key)).or_default().push(place);
                }
            }
        }
        let mut vulnerabilities: HashMap<String, Vec<usize>> = HashMap::new();
        for (names, number) in numbers {
            names.into_iter().for_each(|name| vulnerabilities.entry(name).or_default().push(number));
        }
        Self { statements, vulnerabilities, places }
    }

    /// The newest word on a finding; `None` if there is none.
    pub fn says(&self, subject: &Subject, found: &Vulnerability) -> Option<&Statement> {
        let heard = self.near(found).filter_map(|places| {
            let is_it = |place: &&Place| {
                let product = &self.statements[place.statement].products[place.product];
                product.has(place.part, subject, found)
            };
            places.iter().rev().find(is_it).map(|place| place.statement)
        });
        heard.max().map(|number| &self.statements[number])
    }

    /// All that is said of the vulnerability and things of the package's name, or of images.
    fn near(&self, found: &Vulnerability) -> impl Iterator<Item = &[Place]> {
        let names = [&found.finding.check].into_iter().chain(&found.aliases);
        let known = names.filter_map(|name| self.vulnerabilities.get(&name.to_ascii_lowercase()));
        let keys = keys_of(&found.package);
        known.flatten().flat_map(move |number| {
            let places = keys.iter().filter_map(|key| self.places.get(&(*number, key.clone())));
            places.map(Vec::as_slice).collect::<Vec<_>>()
        })
    }
}

impl Statement {
    /// When it was made, in microseconds since 1970; `None` if it does not say.
    pub fn made_us(&self) -> Option<i64> {
        self.timestamp.as_deref().and_then(values::time::parse_micros)
    }

    /// Whether it does no harm; the reason, if so.
    pub fn waives(&self) -> Option<String> {
        match self.status {
            Status::Affected | Status::UnderInvestigation => None,
            Status::Fixed => Some("VEX: fixed".to_owned()),
            Status::NotAffected => Some(format!("VEX: {}", self.why.as_deref().unwrap_or("not affected"))),
        }
    }
}

/// A field's text; `None` if there is none in it.
pub(crate) fn text(value: &Value, name: &str) -> Option<String> {
    value[name].as_str().filter(|text| !text.is_empty()).map(str::to_owned)
}

/// A field's list, empty if there is none.
pub(crate) fn list<'a>(value: &'a Value, name: &str) -> &'a [Value] {
    value[name].as_array().map_or(&[], Vec::as_slice)
}

/// The same package in one version.
pub(crate) fn with_version(url: &str, version: &str) -> Option<String> {
    let mut purl = url.parse::<Purl>().ok()?;
    purl.version = Some(version.to_owned());
    Some(purl.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many products are looked at for a finding of libssl3.
    fn looked_at(vex: &Vex) -> usize {
        let scan = include_str!("../../../../tests/fixtures/examples/scan.ndjson");
        let found = scan.lines().next().map(serde_json::from_str).unwrap().unwrap();
        vex.near(&found).map(<[Place]>::len).sum()
    }

    #[test]
    fn what_is_said_of_others_costs_a_finding_nothing() {
        let of = |number: usize, package: usize| {
            let (cve, package) = (format!("CVE-2023-{number:04}"), format!("pkg:deb/debian/libssl{package}"));
            serde_json::json!({"vulnerability": {"name": cve}, "products": [{"@id": package}], "status": "fixed"})
        };
        let document = |statements: Vec<Value>| {
            let text =
                serde_json::json!({"@context": "https://openvex.dev/ns/v0.2.0", "statements": statements});
            Vex::parse(text.to_string().as_bytes()).unwrap()
        };
        assert_eq!(looked_at(&document((0..1000).map(|number| of(number, 3)).collect())), 1);
        assert_eq!(looked_at(&document((0..1000).map(|number| of(464, number)).collect())), 1);
        let parts: Vec<_> = (0..1000).map(|number| format!("pkg:deb/debian/libssl{number}")).collect();
        let whole = serde_json::json!({"vulnerability": {"name": "CVE-2023-0464"}, "status": "fixed",
            "products": [{"@id": "pkg:oci/app", "subcomponents": parts.iter().map(|part| serde_json::json!({"@id": part})).collect::<Vec<_>>()}]});
        assert_eq!(looked_at(&document(vec![whole])), 1);
    }
}
