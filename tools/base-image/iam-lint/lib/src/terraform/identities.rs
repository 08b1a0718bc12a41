//! Maps the users, groups and roles of a Terraform plan or state to their policies.

use std::collections::BTreeMap;

use super::{Resource, Terraform};
use crate::account::{Account, MissingPolicy};
use crate::attachments::{Attached, Attachments};
use crate::policy::Policy;
use crate::tree::Node;

impl Terraform<'_> {
    /// Returns `None` if there is no identity.
    pub(crate) fn account(&self, policies: &[Policy]) -> Option<Account> {
        let mut attachments = Attachments::new(policies);
        let managed_policies =
            self.resources.iter().filter(|resource| resource.resource_type() == "aws_iam_policy");
        let policies_by_arn: BTreeMap<_, _> = managed_policies
            .filter_map(|resource| Some((resource.values.get_str("arn")?, resource)))
            .collect();
        for resource in self.resources.iter().filter(|resource| resource.node.get_str("mode") != Some("data"))
        {
            let Some(iam_type) = resource.resource_type().strip_prefix("aws_iam_") else { continue };
            let line = resource.values.line;
            let [attached, managed, boundary] = ["policy_arn", "managed_policy_arns", "permissions_boundary"]
                .map(|attribute| self.managed_policies(resource, attribute, &policies_by_arn, &attachments));
            let policies = [attachments.policies_below(&resource.pointer), attached, managed].concat();
            let [roles, users, groups] = ["role", "user", "group"].map(|label| {
                [label, &format!("{label}s")].map(|attribute| self.names(label, resource, attribute)).concat()
            });

            match iam_type {
                "role" | "user" | "group" => {
                    let name = identity_name(iam_type, resource);
                    attachments.attach(&name, line, &policies);
                    attachments.set_boundary(&name, line, &boundary);
                    let path = resource.values.get_str("path").unwrap_or("/");
                    let own_resource =
                        resource.values.get_str("name").map(|name| format!("{iam_type}{path}{name}"));
                    attachments.identity(&name, line).own_resources.extend(own_resource);
                }
                "user_group_membership" | "group_membership" => {
                    for user in &users {
                        for group in &groups {
                            attachments.add_member(user, group, line);
                        }
                    }
                }
                _ if iam_type.ends_with("_policy") || iam_type.ends_with("policy_attachment") => {
                    for name in &[roles, users, groups].concat() {
                        attachments.attach(name, line, &policies);
                    }
                }
                _ => {}
            }
        }

        attachments.finish()
    }

    /// Returns the identities that an attribute names, directly or by reference.
    fn names(&self, label: &str, resource: &Resource, attribute: &str) -> Vec<String> {
        let mut names: Vec<_> =
            known_strings(resource, attribute).map(|name| format!("{label} {name}")).collect();
        if self.is_unknown(resource, attribute) {
            let referenced = self.referenced(resource, attribute).into_iter();
            let identities = referenced.filter(|other| other.resource_type() == format!("aws_iam_{label}"));
            names.extend(identities.map(|identity| identity_name(label, identity)));
        }
        if names.is_empty() {
            // Attachments that use the same variable have the same identity.
            let module = resource.module_and_index().0;
            let is_unknown = self.is_unknown(resource, attribute);
            let variable = self.references(resource, attribute).next().filter(|_| is_unknown);
            names.extend(variable.map(|variable| format!("{label} {module}{variable}")));
        }

        names
    }

    /// Returns the managed policies that an attribute names, by ARN or by reference.
    fn managed_policies(
        &self,
        resource: &Resource,
        attribute: &str,
        policies_by_arn: &BTreeMap<&str, &Resource>,
        attachments: &Attachments,
    ) -> Vec<Attached> {
        let missing =
            |arn: &str| Attached::Missing(MissingPolicy { arn: arn.to_owned(), line: resource.values.line });
        let mut policies = Vec::new();
        for arn in known_strings(resource, attribute) {
            let present = policies_by_arn.get(arn).map(|policy| attachments.policies_below(&policy.pointer));
            policies.extend(present.unwrap_or_else(|| vec![missing(arn)]));
        }

        if self.is_unknown(resource, attribute) {
            let mut referenced = self.referenced(resource, attribute);
            referenced.retain(|other| other.resource_type() == "aws_iam_policy");
            if referenced.is_empty() {
                policies.push(missing(self.references(resource, attribute).next().unwrap_or("${}")));
            }
            policies.extend(referenced.iter().flat_map(|policy| attachments.policies_below(&policy.pointer)));
        }
        policies
    }
}

/// Names an identity by its IAM name or, if that is not known yet, by its address.
fn identity_name(label: &str, resource: &Resource) -> String {
    format!("{label} {}", resource.values.get_str("name").unwrap_or(&resource.address))
}

/// Iterates over the known values of an attribute that holds a string or a list of strings.
fn known_strings<'n>(resource: &Resource<'n>, attribute: &str) -> impl Iterator<Item = &'n str> + use<'n> {
    let nodes = resource.values.get(attribute).into_iter().flat_map(|node| node.items().iter().chain([node]));
    nodes.filter_map(Node::as_str).filter(|text| !text.is_empty())
}
