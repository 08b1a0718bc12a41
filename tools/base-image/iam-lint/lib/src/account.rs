//! Maps IAM identities to their policies, from the output of `aws iam get-account-authorization-details`.

use std::collections::{BTreeMap, BTreeSet};

use crate::policy::Policy;
use crate::tree::Node;

/// The users, groups and roles of an AWS account.
#[derive(Clone, Debug, Default)]
pub struct Account {
    /// All users and roles with their effective policies, and the groups that have no members.
    pub identities: Vec<Identity>,
    /// Whether the file is a template, plan or state. These hold only some of an account's policies, and their
    /// policies may be attached elsewhere.
    pub is_partial: bool,
}

/// An IAM user, group or role.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// The type and name, such as `role deploy`.
    pub name: String,
    /// The ARN of the identity; empty if it is not known.
    pub arn: String,
    /// The 1-based line number of the identity's entry.
    pub line: u32,
    /// The identity's policies, as indices into the file's policies.
    pub policies: Vec<usize>,
    /// The index of the permissions boundary. `None` if there is no boundary, and `Some(None)` if its policy
    /// is not in the file.
    pub boundary: Option<Option<usize>>,
    /// The attached policies that the file does not contain.
    pub missing_policies: Vec<MissingPolicy>,
    /// The identity itself, its groups and its managed policies, as the last part of their ARNs: `role/deploy`.
    pub own_resources: Vec<String>,
}

impl Identity {
    pub(crate) fn join_group(&mut self, group: &Self) {
        self.policies.extend(&group.policies);
        self.missing_policies.extend_from_slice(&group.missing_policies);
        self.own_resources.extend_from_slice(&group.own_resources);
    }
}

/// A managed policy that is attached to an identity but absent from the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingPolicy {
    /// The ARN of the policy.
    pub arn: String,
    /// The line number of the attachment.
    pub line: u32,
}

impl Account {
    /// Builds the account from authorization details. Returns `None` if the file has no user, role or group
    /// list.
    pub(crate) fn from_details(tree: &Node, policies: &[Policy]) -> Option<Self> {
        // The field with the list, the label of its identities, and the field with the name of each.
        let user_list = ("UserDetailList", "user", "UserName");
        let role_list = ("RoleDetailList", "role", "RoleName");
        let group_list = ("GroupDetailList", "group", "GroupName");
        if [user_list, role_list, group_list].iter().all(|(list, ..)| tree.get(list).is_none()) {
            return None;
        }

        let policies_by_pointer: PolicyIndex =
            policies.iter().enumerate().map(|(index, policy)| (&*policy.pointer, index)).collect();
        let managed_policies = index_managed_policies(tree, &policies_by_pointer);
        let groups: BTreeMap<_, _> =
            parse_identities(tree, group_list, &policies_by_pointer, &managed_policies)
                .into_iter()
                .map(|(node, group)| (node.get_str("GroupName").unwrap_or_default(), (node, group)))
                .collect();

        let mut identities = Vec::new();
        for list in [user_list, role_list] {
            for (node, mut identity) in parse_identities(tree, list, &policies_by_pointer, &managed_policies)
            {
                let group_names = node.get("GroupList").map_or_default(Node::items);
                for name in group_names.iter().filter_map(Node::as_str) {
                    if let Some((_, group)) = groups.get(name) {
                        identity.join_group(group);
                    }
                }
                identities.push(identity);
            }
        }

        // Report groups without members too, because a future member would get their policies.
        let users = tree.get("UserDetailList").map_or_default(Node::items);
        let groups_with_members = users.iter().filter_map(|user| user.get("GroupList")).flat_map(Node::items);
        let groups_with_members: BTreeSet<_> = groups_with_members.filter_map(Node::as_str).collect();
        let empty_groups = groups.into_iter().filter(|(name, _)| !groups_with_members.contains(name));
        identities.extend(empty_groups.map(|(_, (_, group))| group));
        Some(Self { identities, is_partial: false })
    }
}

fn resource_part(arn: &str) -> Option<String> {
    arn.splitn(6, ':').nth(5).map(str::to_owned)
}

/// The index of each of a file's policies, by its JSON pointer.
type PolicyIndex<'a> = BTreeMap<&'a str, usize>;

/// Maps the ARN of each managed policy to the index of its default version.
fn index_managed_policies<'a>(tree: &'a Node, by_pointer: &PolicyIndex) -> BTreeMap<&'a str, usize> {
    let policies = tree.get("Policies").map_or_default(Node::items);
    let entries = policies.iter().enumerate().filter_map(|(index, policy)| {
        let versions = 0..policy.get("PolicyVersionList").map_or(0, |list| list.items().len());
        let find_version =
            |version| by_pointer.get(&*format!("/Policies/{index}/PolicyVersionList/{version}/Document"));
        Some((policy.get_str("Arn")?, *versions.into_iter().find_map(find_version)?))
    });
    entries.collect()
}

fn parse_identities<'a>(
    tree: &'a Node,
    (list, label, name_field): (&str, &str, &str),
    by_pointer: &PolicyIndex,
    managed_policies: &BTreeMap<&str, usize>,
) -> Vec<(&'a Node, Identity)> {
    let nodes = tree.get(list).map_or_default(Node::items);
    let parse_identity = |(index, node): (usize, &'a Node)| {
        let mut identity = Identity {
            name: format!("{label} {}", node.get_str(name_field).unwrap_or_default()),
            arn: node.get_str("Arn").unwrap_or_default().to_owned(),
            line: node.line,
            policies: Vec::new(),
            boundary: node.get("PermissionsBoundary").map(|boundary| {
                boundary.get_str("PermissionsBoundaryArn").and_then(|arn| managed_policies.get(arn).copied())
            }),
            missing_policies: Vec::new(),
            own_resources: node.get_str("Arn").and_then(resource_part).into_iter().collect(),
        };

        // Inline policies are in `UserPolicyList`, `RolePolicyList` or `GroupPolicyList`.
        let inline_field = list.replace("DetailList", "PolicyList");
        let inline_policies = 0..node.get(&inline_field).map_or(0, |list| list.items().len());
        let inline_policies = inline_policies.filter_map(|position| {
            by_pointer.get(&*format!("/{list}/{index}/{inline_field}/{position}/PolicyDocument"))
        });
        identity.policies.extend(inline_policies);

        for attachment in node.get("AttachedManagedPolicies").map_or_default(Node::items) {
            let arn = attachment.get_str("PolicyArn").unwrap_or_default();
            identity.own_resources.extend(resource_part(arn).filter(|_| !arn.contains(":aws:policy/")));
            match managed_policies.get(arn) {
                Some(policy_index) => identity.policies.push(*policy_index),
                None => identity
                    .missing_policies
                    .push(MissingPolicy { arn: arn.to_owned(), line: attachment.line }),
            }
        }

        (node, identity)
    };
    nodes.iter().enumerate().map(parse_identity).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn user_inherits_group_policies_and_missing_ones_are_reported() {
        let policy = r#"{"Statement":{"Effect":"Allow","Action":"s3:*","Resource":"*"}}"#;
        let details_json = format!(
            r#"{{"UserDetailList":[{{"UserName":"u","GroupList":["g"],"AttachedManagedPolicies":[{{"PolicyArn":"arn:gone"}}]}}],
            "GroupDetailList":[{{"GroupName":"g","GroupPolicyList":[{{"PolicyName":"p","PolicyDocument":{policy}}}],
              "AttachedManagedPolicies":[{{"PolicyArn":"arn:m"}}]}}],
            "RoleDetailList":[{{"RoleName":"r","AssumeRolePolicyDocument":{policy},"RolePolicyList":[]}}],
            "Policies":[{{"Arn":"arn:m","PolicyVersionList":[{{"VersionId":"v1","IsDefaultVersion":true,"Document":{policy}}}]}}]}}"#
        );

        let file = crate::find_policies(&details_json).unwrap();
        let identities = file.account.unwrap().identities;
        let summary: Vec<_> = identities
            .iter()
            .map(|identity| (&*identity.name, identity.policies.len(), identity.missing_policies.len()))
            .collect();
        assert_eq!(summary, [("user u", 2, 1), ("role r", 0, 0)]);
    }
}
