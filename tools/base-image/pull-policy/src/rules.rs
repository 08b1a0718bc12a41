//! Checks an image against the rules, and builds the findings.

use clap::ValueEnum;
use records::{Finding, Rule, Severity, Status};
use values::wildcard;

use crate::image::{EffectivePolicy, Image, ImageName, ParsedName};
use crate::number;
use crate::pods::{PodPath, UncheckedContainers};

/// The kubelet's image pull policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Policy {
    /// Ask the registry each time a container starts
    #[value(name = "Always")]
    Always,
    /// Pull only if the node does not have the image
    #[value(name = "IfNotPresent")]
    IfNotPresent,
    /// Never pull; the node must have the image
    #[value(name = "Never")]
    Never,
}

impl Policy {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Always => "Always",
            Self::IfNotPresent => "IfNotPresent",
            Self::Never => "Never",
        }
    }

    fn is_valid_name(name: &str) -> bool {
        [Self::Always, Self::IfNotPresent, Self::Never].iter().any(|policy| policy.as_str() == name)
    }
}

/// The pull policy, digest and tag requirements that each image is checked against.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct Rules {
    /// Required pull policy
    #[arg(long, ignore_case = true, value_name = "POLICY")]
    pub(crate) policy: Option<Policy>,
    /// Require a digest for every image
    #[arg(long)]
    pub(crate) require_digest: bool,
    /// Forbid tags that match this pattern, such as latest or '*-dev'; may be repeated
    #[arg(long, value_name = "GLOB", value_parser = wildcard::parse)]
    pub(crate) forbid_tag: Vec<String>,
    /// Path to the pods in another kind, such as Rollout=spec.template.spec; may be repeated
    #[arg(long = "path", value_name = "KIND=PATH")]
    pub(crate) places: Vec<PodPath>,
}

const TOOL: &str = "pull-policy";
const IMAGES_DOCS_URL: &str = "https://kubernetes.io/docs/concepts/containers/images/";

const POLICY_RULE: Rule = Rule::new(TOOL, "policy", Severity::Medium, "").reference(IMAGES_DOCS_URL);
const MOVING_TAG_RULE: Rule = Rule::new(TOOL, "moving-tag", Severity::Medium, "")
    .reference(IMAGES_DOCS_URL)
    .fix("use a version, or add the digest with `pull-policy apply --pin`");
const TAG_RULE: Rule = Rule::new(TOOL, "tag", Severity::Medium, "").fix("use another tag");
const DIGEST_RULE: Rule = Rule::new(TOOL, "digest", Severity::Medium, "a tag can move to another image")
    .fix("add it with `pull-policy apply --pin`");
const IMAGE_NAME_RULE: Rule = Rule::new(TOOL, "image", Severity::High, "").reference(IMAGES_DOCS_URL);
const REFUSED_RULE: Rule = Rule::new(TOOL, "refused", Severity::Medium, "");
const READ_RULE: Rule = Rule::new(TOOL, "read", Severity::Medium, "");

impl Rules {
    /// Returns the findings for an image: first that for its policy, then any violations.
    pub(crate) fn check(&self, file: &str, image: &Image) -> Vec<Finding> {
        let parsed_name = image.parse_name();
        let mut findings = vec![self.check_policy(image)];
        match &parsed_name {
            ParsedName::Valid(reference) => {
                let tag = reference.tag.as_deref();
                let is_pinned = reference.digest.is_some();
                let forbidden_match = if is_pinned {
                    None
                } else {
                    tag.and_then(|tag| {
                        self.forbid_tag
                            .iter()
                            .find(|pattern| wildcard::matches(pattern, tag))
                            .map(|pattern| (tag, pattern))
                    })
                };

                if let Some((tag, pattern)) = forbidden_match {
                    let finding = TAG_RULE
                        .finding("", Status::Fail)
                        .with_current(tag)
                        .with_expected(format!("no tag like {pattern}"));
                    findings.push(with_reason(finding, "this tag is forbidden"));
                } else if tag.is_none() && !is_pinned && !self.forbid_tag.is_empty() {
                    findings.push(with_reason(
                        TAG_RULE.finding("", Status::Unknown),
                        "the tag is the chart's own version",
                    ));
                }

                if self.require_digest && !is_pinned {
                    findings.push(DIGEST_RULE.finding("", Status::Fail).with_expected("NAME@sha256:…"));
                }
                if tag == Some("latest") && !is_pinned && forbidden_match.is_none() {
                    findings.extend(moving_tag(&image.effective_policy(None)));
                }
            }
            ParsedName::Invalid(error) => {
                findings.push(with_reason(
                    IMAGE_NAME_RULE.finding("", Status::Fail),
                    &format!("the kubelet refuses it: {error}"),
                ));
            }
            ParsedName::Placeholder | ParsedName::Missing => {
                let reason = match parsed_name {
                    ParsedName::Missing => "the image is set elsewhere",
                    _ => "part of the name is a template value",
                };
                // Report the unknown name if a rule needs it, or if the finding for the policy shows no problem.
                if self.require_digest || !self.forbid_tag.is_empty() || findings[0].status == Status::Pass {
                    findings.push(with_reason(
                        with_render_hint(IMAGE_NAME_RULE.finding("", Status::Unknown)),
                        reason,
                    ));
                }
            }
        }

        if let ImageName::Parts { tag: Some(tag), .. } = &image.name
            && let Some(rendered_tag) = number::rendered_if_different(tag)
        {
            let reason = format!("without quotes the tag is a number: templates make {rendered_tag} of it");
            let mut finding = with_reason(IMAGE_NAME_RULE.finding("", Status::Fail), &reason);
            finding.fix("write the tag in quotes");
            findings.push(finding);
        }

        for finding in &mut findings {
            let object = image.object.as_ref().map_or_default(|object| format!("{object} "));
            finding.target = format!("{object}{}", image.field_path);
            finding.current = finding.current.take().or_else(|| image.written_name());
            finding.file(file).line(image.line);
        }
        findings
    }

    /// Compares the effective policy with the required one.
    fn check_policy(&self, image: &Image) -> Finding {
        let EffectivePolicy { policy, reason } = image.effective_policy(None);
        let name = image.written_name().map_or_default(|name| format!("{name}: "));
        let required_policy = self.policy.map(Policy::as_str);
        let (status, expected_policy) = match (policy.as_deref(), required_policy) {
            (Some(policy), _) if !Policy::is_valid_name(policy) => {
                (Status::Fail, Some("Always, IfNotPresent or Never"))
            }
            (Some(policy), Some(required_policy)) if policy != required_policy => {
                (Status::Fail, Some(required_policy))
            }
            (None, Some(required_policy)) => (Status::Unknown, Some(required_policy)),
            // The policy is unknown, but a fixed version yields the same image under any policy.
            (None, None) if matches!(image.parse_name(), ParsedName::Valid(_)) => (Status::Pass, None),
            (None, None) => (Status::Unknown, None),
            (Some(_), _) => (Status::Pass, None),
        };

        let finding = POLICY_RULE.finding("", status);
        let finding = if status == Status::Unknown { with_render_hint(finding) } else { finding };
        Finding {
            current: Some(policy.unwrap_or_else(|| "unknown".to_owned())),
            want: expected_policy.map(str::to_owned),
            fix: match (status, required_policy) {
                (Status::Fail, Some(required_policy)) => {
                    Some(format!("set it with `pull-policy apply --policy {required_policy}`"))
                }
                _ => finding.fix.clone(),
            },
            why: format!("{name}{reason}"),
            ..finding
        }
    }
}

/// Returns the finding for the tag `latest`, whose status depends on the policy.
fn moving_tag(effective: &EffectivePolicy) -> Option<Finding> {
    Some(match effective.policy.as_deref()? {
        "Always" => with_reason(
            MOVING_TAG_RULE.finding("", Status::Warn),
            "each container start may use another version",
        ),
        _ => with_reason(
            MOVING_TAG_RULE.finding("", Status::Fail),
            "each node keeps the version it pulled first, so two nodes may run different versions",
        ),
    })
}

fn with_reason(finding: Finding, reason: &str) -> Finding {
    Finding { why: reason.to_owned(), ..finding }
}

fn with_render_hint(finding: Finding) -> Finding {
    let fix = "check the rendered manifests: `helm template CHART | pull-policy check -`, or `kubectl kustomize DIR | pull-policy check -`";
    Finding { fix: Some(fix.to_owned()), ..finding }
}

/// Builds the finding for containers in a kind that is not built in.
pub(crate) fn unchecked_finding(file: &str, unchecked: &UncheckedContainers) -> Finding {
    let UncheckedContainers { object, kind, line, path, is_single_image } = unchecked;
    let (contents, condition) = if *is_single_image {
        ("an image", "to check it")
    } else {
        ("containers", "if they belong to a pod")
    };
    let mut finding = with_reason(
        READ_RULE.finding(object, Status::Unknown),
        &format!("{path} has {contents}, but {kind} is not a kind of Kubernetes itself"),
    );
    finding.file(file).line(*line).fix(format!("{condition}, use --path {kind}={path}"));
    finding
}

/// Builds the finding for a file whose images are determined only by rendering.
pub(crate) fn unrendered_template(file: &str, line: u32, reason: &str) -> Finding {
    let mut finding = with_render_hint(with_reason(READ_RULE.finding(file, Status::Unknown), reason));
    finding.file(file).line(line);
    finding
}

/// Builds the finding for a change that `plan` and `apply` refuse.
pub(crate) fn refused_change(file: &str, line: u32, target: &str, reason: &str) -> Finding {
    let mut finding = with_reason(REFUSED_RULE.finding(target, Status::Fail), reason);
    finding.file(file).line(line);
    finding
}

pub(crate) fn unparsable_file(file: &str, error: &cli::Error) -> Finding {
    let mut finding = with_reason(READ_RULE.finding(file, Status::Fail), &error.to_string());
    finding.file(file);
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml::edit::Stream;
    use yaml::manifests::ResolvedDocument;

    /// Returns the check and status of each finding for a container that does not pass.
    fn problems(container: &str, rules: &Rules) -> Vec<(String, Status)> {
        let pod_yaml = format!("{{apiVersion: v1, kind: Pod, spec: {{containers: [{{{container}}}]}}}}");
        let stream = Stream::parse(&pod_yaml).unwrap();
        let resolved_document = ResolvedDocument::new(&stream.documents[0].root);
        let images = crate::report::find_images(&resolved_document, rules).images;
        let findings = images.iter().flat_map(|image| rules.check("f", image));
        findings
            .filter(|finding| finding.status != Status::Pass)
            .map(|finding| (finding.check, finding.status))
            .collect()
    }

    fn one_problem(check: &str, status: Status) -> Vec<(String, Status)> {
        vec![(check.to_owned(), status)]
    }

    /// checkov#535 and #4776, polaris#1058, appshield#132: a digest is immutable, whatever the tag.
    #[test]
    fn image_with_a_digest_needs_neither_a_tag_nor_a_policy() {
        let digest = oci::Digest::sha256(b"");
        let strict_rules =
            Rules { forbid_tag: vec!["latest".to_owned()], require_digest: true, ..Rules::default() };

        for name in [format!("nginx@{digest}"), format!("r.lan:5000/nginx:latest@{digest}")] {
            for policy in ["", ", imagePullPolicy: IfNotPresent", ", imagePullPolicy: Always"] {
                assert_eq!(
                    problems(&format!("image: '{name}'{policy}"), &strict_rules),
                    [],
                    "{name}{policy}"
                );
            }
        }
    }

    /// kube-linter#232: a missing tag means `latest`. kubescape/regolibrary#351: no other tag does.
    #[test]
    fn only_latest_or_a_missing_tag_is_a_moving_tag() {
        let rules = Rules::default();
        assert_eq!(
            problems("image: 'r.lan:5000/a', imagePullPolicy: IfNotPresent", &rules),
            one_problem("moving-tag", Status::Fail)
        );
        assert_eq!(problems("image: a", &rules), one_problem("moving-tag", Status::Warn));
        assert_eq!(problems("image: 'a:befacaad', imagePullPolicy: IfNotPresent", &rules), []);
        let strict_rules = Rules { forbid_tag: vec!["latest".to_owned()], ..Rules::default() };
        assert_eq!(problems("image: a", &strict_rules), one_problem("tag", Status::Fail));
    }

    #[test]
    fn invalid_name_fails_and_a_placeholder_is_unknown() {
        let rules = Rules::default();
        assert_eq!(problems("image: 'Nginx:1'", &rules), one_problem("image", Status::Fail));
        assert_eq!(problems("image: '$(IMAGE)'", &rules), one_problem("policy", Status::Unknown));
        assert_eq!(
            problems("image: '$(IMAGE)', imagePullPolicy: Always", &rules),
            one_problem("image", Status::Unknown)
        );
        assert_eq!(
            problems("image: 'a:1', imagePullPolicy: always", &rules),
            one_problem("policy", Status::Fail)
        );
    }
}
