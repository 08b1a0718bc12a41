//! Reads the resources of a Terraform plan or state.
//!
//! <https://developer.hashicorp.com/terraform/internals/json-format>

mod document;
mod identities;

use std::collections::BTreeMap;

use crate::tree::{Node, Value};

pub(crate) use document::policy_document;

/// The attributes in which AWS resources hold a policy.
const POLICY_ATTRIBUTES: [&str; 6] =
    ["policy", "assume_role_policy", "inline_policy", "policy_document", "access_policies", "access_policy"];

/// An instance of a resource or data source.
pub(crate) struct Resource<'n> {
    address: String,
    /// The object with the resource's `type` and `name`.
    pub(crate) node: &'n Node,
    /// The attributes after the plan is applied. Unknown ones are absent.
    pub(crate) values: &'n Node,
    /// The JSON pointer of `values`.
    pub(crate) pointer: String,
}

/// The resources of a plan or state, with the references between them.
#[derive(Default)]
pub(crate) struct Terraform<'n> {
    pub(crate) resources: Vec<Resource<'n>>,
    /// Whether the document is a plan, which also holds the state that it replaces.
    pub(crate) is_plan: bool,
    indexes_by_address: BTreeMap<String, usize>,
    /// The `after_unknown` object of each changed resource.
    unknown_values: BTreeMap<&'n str, &'n Node>,
    /// The configuration of each resource, by address without indexes.
    blocks: BTreeMap<String, &'n Node>,
}

fn items<'n>(node: &'n Node, name: &str) -> &'n [Node] {
    node.get(name).map_or_default(Node::items)
}

impl Resource<'_> {
    fn resource_type(&self) -> &str {
        self.node.get_str("type").unwrap_or_default()
    }

    /// Splits the address into the module's prefix and the instance's index, such as `[0]`.
    fn module_and_index(&self) -> (&str, &str) {
        let local_name =
            format!("{}.{}", self.resource_type(), self.node.get_str("name").unwrap_or_default());
        let (module, index) = self.address.rsplit_once(&local_name).unwrap_or_default();
        (module.trim_end_matches("data."), index)
    }
}

impl<'n> Terraform<'n> {
    /// Returns `None` if the document is neither a plan nor a state.
    pub(crate) fn new(tree: &'n Node) -> Option<Self> {
        let is_plan = tree.get("planned_values").or(tree.get("resource_changes")).is_some();
        if !is_plan && tree.get("terraform_version").is_none() {
            return None;
        }

        let mut terraform = Self { is_plan, ..Self::default() };
        let values_field = if is_plan { "planned_values" } else { "values" };
        if let Some(module) = tree.get(values_field).and_then(|values| values.get("root_module")) {
            terraform.add_module(module, &format!("/{values_field}/root_module"));
        }

        for (index, node) in items(tree, "resource_changes").iter().enumerate() {
            let (Some(address), Some(change)) = (node.get_str("address"), node.get("change")) else {
                continue;
            };
            terraform.unknown_values.extend(change.get("after_unknown").map(|unknown| (address, unknown)));
            terraform.add(
                address,
                node,
                change.get("after"),
                format!("/resource_changes/{index}/change/after"),
            );
        }

        // A state file, unlike the output of `terraform show`, has no addresses. The pointer stands in for one.
        for (index, node) in items(tree, "resources").iter().enumerate() {
            for (number, instance) in items(node, "instances").iter().enumerate() {
                let pointer = format!("/resources/{index}/instances/{number}/attributes");
                terraform.add(&pointer.clone(), node, instance.get("attributes"), pointer);
            }
        }
        if let Some(module) =
            tree.get("configuration").and_then(|configuration| configuration.get("root_module"))
        {
            terraform.add_configuration(module, "");
        }

        Some(terraform)
    }

    /// Adds a resource, unless it is known already or is being deleted.
    fn add(&mut self, address: &str, node: &'n Node, values: Option<&'n Node>, pointer: String) {
        if let Some(values) = values.filter(|values| matches!(values.value, Value::Object(_)))
            && !self.indexes_by_address.contains_key(address)
        {
            self.indexes_by_address.insert(address.to_owned(), self.resources.len());
            self.resources.push(Resource { address: address.to_owned(), node, values, pointer });
        }
    }

    fn add_module(&mut self, module: &'n Node, pointer: &str) {
        for (index, node) in items(module, "resources").iter().enumerate() {
            let pointer = format!("{pointer}/resources/{index}/values");
            self.add(node.get_str("address").unwrap_or(&pointer.clone()), node, node.get("values"), pointer);
        }
        for (index, child) in items(module, "child_modules").iter().enumerate() {
            self.add_module(child, &format!("{pointer}/child_modules/{index}"));
        }
    }

    fn add_configuration(&mut self, module: &'n Node, prefix: &str) {
        for block in items(module, "resources") {
            let address = format!("{prefix}{}", block.get_str("address").unwrap_or_default());
            self.blocks.insert(address, block);
        }
        for (name, call) in module.get("module_calls").map_or_default(Node::fields) {
            if let Some(child) = call.get("module") {
                self.add_configuration(child, &format!("{prefix}module.{name}."));
            }
        }
    }

    fn expression(&self, resource: &Resource, attribute: &str) -> Option<&'n Node> {
        self.blocks.get(&without_indexes(&resource.address))?.get("expressions")?.get(attribute)
    }

    /// Whether the configuration sets an attribute to a value that is known only after the apply. Attributes
    /// that the provider computes do not count.
    fn is_unknown(&self, resource: &Resource, attribute: &str) -> bool {
        let Some(unknown) = self.unknown_values.get(&*resource.address).and_then(|all| all.get(attribute))
        else {
            return false;
        };
        let is_required = resource.resource_type().contains("_policy") || attribute == "assume_role_policy";
        let is_computed =
            unknown.items().is_empty() && !is_required && self.expression(resource, attribute).is_none();
        has_true(unknown) && !is_computed
    }

    /// Returns what the expression of an attribute refers to, such as `aws_iam_role.build` or `var.role`.
    /// `each.value` also refers to what `for_each` does.
    fn references(&self, resource: &Resource, attribute: &str) -> impl Iterator<Item = &'n str> + use<'n> {
        let references = |expression: Option<&'n Node>| {
            expression
                .into_iter()
                .flat_map(|expression| items(expression, "references"))
                .filter_map(Node::as_str)
        };
        let own_references = references(self.expression(resource, attribute));
        let uses_each_value = own_references.clone().any(|name| name == "each.value");
        let block = if uses_each_value { self.blocks.get(&without_indexes(&resource.address)) } else { None };
        references(block.and_then(|block| block.get("for_each_expression"))).chain(own_references)
    }

    /// Returns the resources that an attribute refers to. Of a resource with `count` or `for_each`, that is
    /// the instance that is named, else the one with the same index, else all.
    fn referenced(&self, resource: &Resource, attribute: &str) -> Vec<&Resource<'n>> {
        let (module, index) = resource.module_and_index();
        let addresses: Vec<_> =
            self.references(resource, attribute).map(|name| format!("{module}{name}")).collect();
        let with_suffix = |suffix: &str| -> Vec<_> {
            addresses
                .iter()
                .filter_map(|address| self.indexes_by_address.get(&format!("{address}{suffix}")))
                .collect()
        };

        let mut indexes = with_suffix("");
        if indexes.is_empty() {
            indexes = with_suffix(index);
        }
        if indexes.is_empty() {
            // The range holds every address that continues with `[`, since `\` is the next character in ASCII.
            let instances = |address: &String| {
                self.indexes_by_address.range(format!("{address}[")..format!("{address}\\"))
            };
            indexes = addresses.iter().flat_map(instances).map(|(_, index)| index).collect();
        }

        indexes.into_iter().map(|index| &self.resources[*index]).collect()
    }

    /// Returns the policy attributes of a resource that are known only after the apply. With each comes the
    /// `aws_iam_policy_document` that is its whole value, if there is one.
    pub(crate) fn unknown_policies(&self, resource: &Resource) -> Vec<(&'static str, Option<&Resource<'n>>)> {
        let is_aws_resource =
            resource.resource_type().starts_with("aws_") && resource.node.get_str("mode") != Some("data");
        let source = |attribute| {
            let has_only_documents = self.references(resource, attribute).all(|name| {
                ["data.aws_iam_policy_document.", "count.", "each."]
                    .iter()
                    .any(|start| name.starts_with(start))
            });
            match self.referenced(resource, attribute)[..] {
                [document] if has_only_documents => Some(document),
                _ => None,
            }
        };

        let attributes =
            POLICY_ATTRIBUTES.into_iter().filter(|name| is_aws_resource && self.is_unknown(resource, name));
        attributes.map(|attribute| (attribute, source(attribute))).collect()
    }
}

fn has_true(node: &Node) -> bool {
    matches!(&node.value, Value::Literal(literal) if literal == "true")
        || node.items().iter().chain(node.fields().iter().map(|(_, value)| value)).any(has_true)
}

/// Removes `[0]` and `["key"]` from an address.
fn without_indexes(address: &str) -> String {
    let mut plain_address = String::new();
    let mut rest = address;
    while let Some((name, index)) = rest.split_once('[') {
        plain_address.push_str(name);
        rest =
            index.split_once(if index.starts_with('"') { "\"]" } else { "]" }).map_or("", |(_, rest)| rest);
    }
    plain_address + rest
}
