//! Maps the users, groups and roles of a `CloudFormation` or SAM template to their policies.

use std::collections::BTreeMap;

use crate::account::{Account, MissingPolicy};
use crate::attachments::{Attached, Attachments};
use crate::policy::{Policy, escape_pointer_token};
use crate::template::{placeholder_text, possible_items};
use crate::tree::Node;

/// The types of identities: the label, the property for the name, and the property for a list of names.
const IDENTITY_TYPES: [(&str, &str, &str); 3] =
    [("role", "RoleName", "Roles"), ("user", "UserName", "Users"), ("group", "GroupName", "Groups")];

/// Returns `None` if the document is no template, or has no identity.
pub(crate) fn account(tree: &Node, policies: &[Policy]) -> Option<Account> {
    let resources = tree.get("Resources")?.fields().iter();
    let resources: Vec<_> = resources
        .filter_map(|(id, node)| Some((&**id, node.get_str("Type")?, node.get("Properties")?)))
        .collect();
    let mut template = Template { attachments: Attachments::new(policies), ids_by_name: BTreeMap::new() };
    for (id, resource_type, properties) in &resources {
        if let Some((label, name_property, _)) = identity_type(resource_type)
            && let Some(name) = properties.get(name_property).map(text).filter(|name| name != "${}")
        {
            let path = properties.get_str("Path").unwrap_or("/");
            let identity = template.attachments.identity(&format!("{label} {id}"), properties.line);
            identity.own_resources.push(format!("{label}{path}{name}"));
            template.ids_by_name.insert((label, name), id);
        }
    }

    for (id, resource_type, properties) in resources {
        template.add_resource(id, resource_type, properties);
    }
    template.attachments.finish()
}

fn identity_type(resource_type: &str) -> Option<(&'static str, &'static str, &'static str)> {
    let name = resource_type.strip_prefix("AWS::IAM::")?;
    IDENTITY_TYPES.into_iter().find(|(label, ..)| label.eq_ignore_ascii_case(name))
}

struct Template<'a> {
    attachments: Attachments<'a>,
    /// The logical IDs of the identities that have a name of their own.
    ids_by_name: BTreeMap<(&'static str, String), &'a str>,
}

impl Template<'_> {
    fn add_resource(&mut self, id: &str, resource_type: &str, properties: &Node) {
        let own_policies = self.policies_of(id);
        let line = properties.line;
        let label = match resource_type {
            "AWS::Serverless::Function" | "AWS::Serverless::StateMachine" => "role of",
            "AWS::SSO::PermissionSet" => "permission set",
            "AWS::IAM::UserToGroupAddition" => {
                for group in self.names("group", properties, "GroupName") {
                    for user in self.names("user", properties, "Users") {
                        self.attachments.add_member(&user, &group, line);
                    }
                }
                return;
            }
            _ if resource_type.starts_with("AWS::IAM::") && resource_type.ends_with("Policy") => {
                for (label, name_property, list_property) in IDENTITY_TYPES {
                    for name in
                        [name_property, list_property].map(|key| self.names(label, properties, key)).concat()
                    {
                        self.attachments.attach(&name, line, &own_policies);
                    }
                }
                return;
            }
            _ => match identity_type(resource_type) {
                Some((label, ..)) => label,
                None => return,
            },
        };

        let name = format!("{label} {id}");
        self.attachments.attach(&name, line, &own_policies);
        for property in ["ManagedPolicyArns", "ManagedPolicies", "Policies"] {
            let managed_policies = self.managed_policies(properties, property);
            self.attachments.attach(&name, line, &managed_policies);
        }

        let boundaries = self.managed_policies(properties, "PermissionsBoundary");
        // A boundary under a condition is not relied on.
        if properties.get("PermissionsBoundary").is_none_or(|boundary| boundary.get("Fn::If").is_none()) {
            self.attachments.set_boundary(&name, line, &boundaries);
        }
        for group in self.names("group", properties, "Groups") {
            self.attachments.add_member(&name, &group, line);
        }
    }

    fn policies_of(&self, id: &str) -> Vec<Attached> {
        self.attachments.policies_below(&format!("/Resources/{}", escape_pointer_token(id)))
    }

    /// Returns the identities that a property names, directly or by reference.
    fn names(&self, label: &'static str, properties: &Node, property: &str) -> Vec<String> {
        let name = |node: &Node| {
            let name = text(node);
            let id = referenced_id(node).or_else(|| self.ids_by_name.get(&(label, name.clone())).copied());
            match id {
                Some(id) => format!("{label} {id}"),
                None if name.contains("${}") => format!("{label} {}", serde_json::Value::from(node)),
                None => format!("{label} {name}"),
            }
        };
        values(properties, property).map(name).collect()
    }

    /// Returns the managed policies that a property names. SAM names those of AWS without their ARN.
    fn managed_policies(&self, properties: &Node, property: &str) -> Vec<Attached> {
        let resolve = |node: &Node| {
            let policies = referenced_id(node).map_or_default(|id| self.policies_of(id));
            let arn = match (referenced_id(node), node.as_str()) {
                (Some(id), _) => format!("${{{id}}}"),
                (_, Some(name)) if !name.contains(':') => format!("arn:aws:iam::aws:policy/{name}"),
                _ => text(node),
            };
            if policies.is_empty() {
                vec![Attached::Missing(MissingPolicy { arn, line: node.line })]
            } else {
                policies
            }
        };
        let is_name = |node: &&Node| node.as_str().is_some() || crate::template::is_function(node);
        values(properties, property).filter(is_name).flat_map(resolve).collect()
    }
}

/// Iterates over the values that a property may have.
fn values<'n>(properties: &'n Node, property: &str) -> impl Iterator<Item = &'n Node> + use<'n> {
    properties.get(property).map_or_default(|node| possible_items(node, "")).into_iter().map(|(node, _)| node)
}

fn text(node: &Node) -> String {
    node.as_str().map_or_else(|| placeholder_text(node), str::to_owned)
}

/// Returns the logical ID in a `Ref` or `Fn::GetAtt`.
fn referenced_id(node: &Node) -> Option<&str> {
    node.get_str("Ref").or_else(|| {
        let attribute = node.get("Fn::GetAtt")?;
        attribute.items().first().unwrap_or(attribute).as_str()?.split('.').next()
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn policies_reach_identities_inline_by_attachment_and_through_groups() {
        let template = "
Resources:
  Start:
    Type: AWS::IAM::ManagedPolicy
    Properties: {PolicyDocument: &policy {Statement: {Effect: Allow, Action: 's3:*', Resource: '*'}}}
  Extra:
    Type: AWS::IAM::Policy
    Properties: {PolicyDocument: *policy, Roles: [builder], Groups: [!Ref Team]}
  Build:
    Type: AWS::IAM::Role
    Properties:
      RoleName: builder
      AssumeRolePolicyDocument: *policy
      ManagedPolicyArns: [!Ref Start, !Sub 'arn:${AWS::Partition}:iam::aws:policy/ReadOnlyAccess']
      Policies: [{PolicyName: own, PolicyDocument: *policy}]
  Member:
    Type: AWS::IAM::User
    Properties: {Groups: [!Ref Team], PermissionsBoundary: !Ref Start}
";

        let identities = crate::find_policies(template).unwrap().account.unwrap().identities;
        let summary: Vec<_> =
            identities.iter().map(|one| (&*one.name, &one.policies[..], one.boundary)).collect();
        assert_eq!(summary, [("role Build", &[0, 1, 3][..], None), ("user Member", &[1], Some(Some(0)))]);
        assert_eq!(identities[0].missing_policies[0].arn, "arn:${}:iam::aws:policy/ReadOnlyAccess");
    }
}
