//! Parses CSAF 2 advisories and VEX documents, whose statements refer to a product tree.

use std::collections::{BTreeMap, HashMap};

use crate::Purl;
use serde_json::Value;

use crate::vex::product::Product;
use crate::vex::statement::{array_field, string_field, with_version};
use crate::vex::{Statement, Status};

/// The `product_status` keys. If a product is listed under several, the last one here wins.
const PRODUCT_STATUSES: [(&str, Status); 7] = [
    ("known_not_affected", Status::NotAffected),
    ("first_fixed", Status::Fixed),
    ("fixed", Status::Fixed),
    ("under_investigation", Status::UnderInvestigation),
    ("first_affected", Status::Affected),
    ("last_affected", Status::Affected),
    ("known_affected", Status::Affected),
];

pub(crate) fn read_statements(document: &Value) -> Vec<Statement> {
    let products = products_by_id(&document["product_tree"]);
    let tracking = &document["document"]["tracking"];
    let timestamp = string_field(tracking, "current_release_date");
    let groups = groups_by_product(&document["product_tree"]);
    let mut statements = Vec::new();
    for vulnerability in array_field(document, "vulnerabilities") {
        let aliases = array_field(vulnerability, "ids").iter().filter_map(|id| string_field(id, "text"));
        let names: Vec<String> = string_field(vulnerability, "cve").into_iter().chain(aliases).collect();
        let reasons = reasons_by_id(vulnerability);
        let reason_for = |id: &str| {
            let groups = groups.get(id).into_iter().flatten().copied();
            let candidates = groups.chain([id]).filter_map(|key| reasons.get(key));
            candidates.max().map(|(_, reason)| reason.clone())
        };

        for (name, status) in PRODUCT_STATUSES {
            let mut products_by_reason: BTreeMap<Option<String>, Vec<Product>> = BTreeMap::new();
            for id in array_field(&vulnerability["product_status"], name).iter().filter_map(Value::as_str) {
                if let Some(product) = products.get(id) {
                    products_by_reason.entry(reason_for(id)).or_default().push(product.clone());
                }
            }

            statements.extend(products_by_reason.into_iter().map(|(reason, products)| Statement {
                names: names.clone(),
                products,
                status,
                reason,
                timestamp: timestamp.clone(),
            }));
        }
    }

    statements
}

/// Maps each product ID to the IDs of the groups that contain it.
fn groups_by_product(tree: &Value) -> HashMap<&str, Vec<&str>> {
    let mut groups: HashMap<&str, Vec<&str>> = HashMap::new();
    for group in array_field(tree, "product_groups") {
        let Some(name) = group["group_id"].as_str() else { continue };
        for product in array_field(group, "product_ids").iter().filter_map(Value::as_str) {
            groups.entry(product).or_default().push(name);
        }
    }
    groups
}

/// Maps product and group IDs to the reason that they are not affected: a flag's label or an impact
/// statement. Each reason has its index, because the last one wins.
fn reasons_by_id(vulnerability: &Value) -> HashMap<&str, (usize, String)> {
    let flags = array_field(vulnerability, "flags").iter().map(|flag| (flag, string_field(flag, "label")));
    let impacts =
        array_field(vulnerability, "threats").iter().filter(|threat| threat["category"] == "impact");
    let entries = flags.chain(impacts.map(|threat| (threat, string_field(threat, "details"))));
    let mut reasons = HashMap::new();
    for (index, (entry, reason)) in entries.enumerate() {
        let ids = array_field(entry, "product_ids").iter().chain(array_field(entry, "group_ids"));
        let Some(reason) = reason else { continue };
        for id in ids.filter_map(Value::as_str) {
            reasons.insert(id, (index, reason.clone()));
        }
    }

    reasons
}

/// Indexes the products by ID. A relationship becomes the containing product restricted to that one
/// subcomponent.
fn products_by_id(tree: &Value) -> HashMap<String, Product> {
    let mut products = HashMap::new();
    for product in array_field(tree, "full_product_names") {
        add_product(product, None, &mut products);
    }
    for branch in array_field(tree, "branches") {
        collect_branch(branch, None, &mut products);
    }

    for relationship in array_field(tree, "relationships") {
        let lookup = |name: &str| products.get(relationship[name].as_str()?).cloned();
        let parent = lookup("relates_to_product_reference").unwrap_or_default();
        let subcomponent = lookup("product_reference").unwrap_or_default();
        if let Some(id) = string_field(&relationship["full_product_name"], "product_id") {
            products.insert(id, Product { subcomponents: vec![subcomponent], ..parent });
        }
    }
    products
}

fn collect_branch<'a>(
    branch: &'a Value,
    mut version: Option<&'a Value>,
    products: &mut HashMap<String, Product>,
) {
    if branch["category"].as_str().is_some_and(|category| category.starts_with("product_version")) {
        version = Some(branch);
    }
    add_product(&branch["product"], version, products);
    for branch in array_field(branch, "branches") {
        collect_branch(branch, version, products);
    }
}

/// Adds a product. A URL without a version takes it from the enclosing `product_version` branch. Under a
/// version range such a URL is dropped, because it would match every version.
fn add_product(product: &Value, version: Option<&Value>, products: &mut HashMap<String, Product>) {
    let Some(id) = string_field(product, "product_id") else { return };
    let helper = &product["product_identification_helper"];
    let urls = string_field(helper, "purl")
        .into_iter()
        .chain(array_field(helper, "purls").iter().filter_map(|url| Some(url.as_str()?.to_owned())));
    let add_version = |url: String| match version {
        Some(version) if url.parse::<Purl>().is_ok_and(|url| url.version.is_none()) => {
            let name = string_field(version, "name").filter(|_| version["category"] == "product_version")?;
            with_version(&url, &name)
        }
        _ => Some(url),
    };

    let hashes = array_field(helper, "hashes").iter().flat_map(|hashes| array_field(hashes, "file_hashes"));
    let sha256 =
        hashes.filter(|hash| hash["algorithm"] == "sha256").find_map(|hash| string_field(hash, "value"));
    let distro = string_field(helper, "cpe").and_then(|cpe| rhel_release(&cpe));
    products.insert(
        id,
        Product { names: urls.filter_map(add_version).collect(), sha256, distro, subcomponents: Vec::new() },
    );
}

/// Extracts the RHEL release from a CPE such as `cpe:/a:redhat:enterprise_linux:9::appstream`.
fn rhel_release(cpe: &str) -> Option<String> {
    let (_, release) = cpe.split_once(":redhat:enterprise_linux:")?;
    let release = release.split(':').next().filter(|release| !release.is_empty() && *release != "*")?;
    Some(format!("rhel-{release}"))
}
