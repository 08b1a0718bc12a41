//! What is wanted of images, and how one does against it.

use clap::ValueEnum;
use glob::Pattern;
use records::{Finding, Rule, Severity, Status};

use crate::image::{Effect, Image, Name, Said};
use crate::number;
use crate::pods::{Place, Strange};

/// How the kubelet pulls an image.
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
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Always => "Always",
            Self::IfNotPresent => "IfNotPresent",
            Self::Never => "Never",
        }
    }

    fn is(word: &str) -> bool {
        [Self::Always, Self::IfNotPresent, Self::Never].iter().any(|policy| policy.word() == word)
    }
}

/// What is wanted.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct Rules {
    /// Required pull policy
    #[arg(long, ignore_case = true, value_name = "POLICY")]
    pub(crate) policy: Option<Policy>,
    /// Require a digest for every image
    #[arg(long)]
    pub(crate) require_digest: bool,
    /// Forbid tags that match this pattern, such as latest or '*-dev'; may be repeated
    #[arg(long, value_name = "GLOB")]
    pub(crate) forbid_tag: Vec<Pattern>,
    /// Path to the pods in another kind, such as Rollout=spec.template.spec; may be repeated
    #[arg(long = "path", value_name = "KIND=PLACE")]
    pub(crate) places: Vec<Place>,
}

const TOOL: &str = "pull-policy";
const IMAGES: &str = "https://kubernetes.io/docs/concepts/containers/images/";

const POLICY: Rule = Rule::new(TOOL, "policy", Severity::Medium, "").reference(IMAGES);
const MOVING: Rule = Rule::new(TOOL, "moving-tag", Severity::Medium, "")
    .reference(IMAGES)
    .fix("use a version, or add the digest with `pull-policy apply --pin`");
const TAG: Rule = Rule::new(TOOL, "tag", Severity::Medium, "").fix("use another tag");
const DIGEST: Rule = Rule::new(TOOL, "digest", Severity::Medium, "a tag can move to another image")
    .fix("add it with `pull-policy apply --pin`");
const NAME: Rule = Rule::new(TOOL, "image", Severity::High, "").reference(IMAGES);
const REFUSED: Rule = Rule::new(TOOL, "refused", Severity::Medium, "");
const READ: Rule = Rule::new(TOOL, "read", Severity::Medium, "");

impl Rules {
    /// All that is to say of an image: its policy first, then what speaks against it.
    pub(crate) fn judge(&self, file: &str, image: &Image) -> Vec<Finding> {
        let said = image.said();
        let mut findings = vec![self.policy(image)];
        match &said {
            Said::Image(reference) => {
                let (tag, is_pinned) = (reference.tag.as_deref(), reference.digest.is_some());
                let forbidden = tag.filter(|_| !is_pinned).and_then(|tag| {
                    self.forbid_tag.iter().find(|pattern| pattern.matches(tag)).map(|pattern| (tag, pattern))
                });
                if let Some((tag, pattern)) = forbidden {
                    let finding = TAG
                        .finding("", Status::Fail)
                        .with_current(tag)
                        .with_expected(format!("no tag like {pattern}"));
                    findings.push(why(finding, "this tag is forbidden"));
                } else if tag.is_none() && !is_pinned && !self.forbid_tag.is_empty() {
                    findings
                        .push(why(TAG.finding("", Status::Unknown), "the tag is the chart's own version"));
                }
                if self.require_digest && !is_pinned {
                    findings.push(DIGEST.finding("", Status::Fail).with_expected("NAME@sha256:…"));
                }
                if tag == Some("latest") && !is_pinned && forbidden.is_none() {
                    findings.extend(moving(&image.effect(None)));
                }
            }
            Said::Wrong(error) => {
                findings
                    .push(why(NAME.finding("", Status::Fail), &format!("the kubelet refuses it: {error}")));
            }
            Said::Unfilled | Said::Nothing => {
                let later = match said {
                    Said::Nothing => "the image is set elsewhere",
                    _ => "part of the name is a template value",
                };
                if self.require_digest || !self.forbid_tag.is_empty() || findings[0].status == Status::Pass {
                    findings.push(why(later_on(NAME.finding("", Status::Unknown)), later));
                }
            }
        }
        if let Name::Parts { tag: Some(tag), .. } = &image.name
            && let Some(printed) = number::printed(tag)
        {
            let said = format!("without quotes the tag is a number: templates make {printed} of it");
            let mut finding = why(NAME.finding("", Status::Fail), &said);
            finding.fix("write the tag in quotes");
            findings.push(finding);
        }
        for finding in &mut findings {
            let object = image.object.as_ref().map(|object| format!("{object} ")).unwrap_or_default();
            finding.target = format!("{object}{}", image.field);
            finding.current = finding.current.take().or_else(|| image.written_name());
            finding.file(file).line(image.line);
        }
        findings
    }

    /// The policy in effect, against the one that is wanted.
    fn policy(&self, image: &Image) -> Finding {
        let Effect { policy, why: because } = image.effect(None);
        let name = image.written_name().map(|name| format!("{name}: ")).unwrap_or_default();
        let wanted = self.policy.map(Policy::word);
        let (status, want) = match (policy.as_deref(), wanted) {
            (Some(policy), _) if !Policy::is(policy) => (Status::Fail, Some("Always, IfNotPresent or Never")),
            (Some(policy), Some(wanted)) if policy != wanted => (Status::Fail, Some(wanted)),
            (None, Some(wanted)) => (Status::Unknown, Some(wanted)),
            // Whoever chooses: a version that stays the same is the same by each policy.
            (None, None) if matches!(image.said(), Said::Image(_)) => (Status::Pass, None),
            (None, None) => (Status::Unknown, None),
            (Some(_), _) => (Status::Pass, None),
        };
        let finding = POLICY.finding("", status);
        let finding = if status == Status::Unknown { later_on(finding) } else { finding };
        Finding {
            current: Some(policy.unwrap_or_else(|| "unknown".to_owned())),
            want: want.map(str::to_owned),
            fix: match (status, wanted) {
                (Status::Fail, Some(wanted)) => {
                    Some(format!("set it with `pull-policy apply --policy {wanted}`"))
                }
                _ => finding.fix.clone(),
            },
            why: format!("{name}{because}"),
            ..finding
        }
    }
}

/// What a tag that moves does under a policy.
fn moving(effect: &Effect) -> Option<Finding> {
    Some(match effect.policy.as_deref()? {
        "Always" => why(MOVING.finding("", Status::Warn), "each container start may use another version"),
        _ => why(
            MOVING.finding("", Status::Fail),
            "each node keeps the version it pulled first, so two nodes may run different versions",
        ),
    })
}

fn why(finding: Finding, why: &str) -> Finding {
    Finding { why: why.to_owned(), ..finding }
}

fn later_on(finding: Finding) -> Finding {
    let fix = "check the rendered manifests: `helm template CHART | pull-policy check -`, or `kubectl kustomize FOLDER | pull-policy check -`";
    Finding { fix: Some(fix.to_owned()), ..finding }
}

/// Containers nobody says are a pod's.
pub(crate) fn strange(file: &str, strange: &Strange) -> Finding {
    let Strange { object, kind, line, place, is_alone } = strange;
    let (what, when) =
        if *is_alone { ("an image", "to check it") } else { ("containers", "if they belong to a pod") };
    let mut finding = why(
        READ.finding(object, Status::Unknown),
        &format!("{place} has {what}, but {kind} is not a kind of Kubernetes itself"),
    );
    finding.file(file).line(*line).fix(format!("{when}, use --path {kind}={place}"));
    finding
}

/// A file whose images are not those that run.
pub(crate) fn template(file: &str, line: u32, because: &str) -> Finding {
    let mut finding = later_on(why(READ.finding(file, Status::Unknown), because));
    finding.file(file).line(line);
    finding
}

/// A change that plan and apply leave out.
pub(crate) fn refused(file: &str, line: u32, target: &str, because: &str) -> Finding {
    let mut finding = why(REFUSED.finding(target, Status::Fail), because);
    finding.file(file).line(line);
    finding
}

/// A file that nobody can read.
pub(crate) fn broken(file: &str, error: &cli::Error) -> Finding {
    let mut finding = why(READ.finding(file, Status::Fail), &error.to_string());
    finding.file(file);
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use manifests::ResolvedDocument;
    use yaml_edit::Stream;

    /// What is found of a container, but for what passes.
    fn found(container: &str, rules: &Rules) -> Vec<(String, Status)> {
        let text = format!("{{apiVersion: v1, kind: Pod, spec: {{containers: [{{{container}}}]}}}}");
        let stream = Stream::parse(&text).unwrap();
        let values = ResolvedDocument::new(&stream.documents[0].root);
        let images = crate::sight::find(&values, rules).images;
        let findings = images.iter().flat_map(|image| rules.judge("f", image));
        findings
            .filter(|found| found.status != Status::Pass)
            .map(|found| (found.check, found.status))
            .collect()
    }

    fn one(check: &str, status: Status) -> Vec<(String, Status)> {
        vec![(check.to_owned(), status)]
    }

    /// checkov#535 and #4776, polaris#1058, appshield#132: a digest never moves, whatever tag is beside it.
    #[test]
    fn what_has_a_digest_needs_neither_a_tag_nor_a_policy() {
        let digest = oci::Digest::sha256(b"");
        let forbid = Rules {
            forbid_tag: vec![Pattern::new("latest").unwrap()],
            require_digest: true,
            ..Rules::default()
        };
        for name in [format!("nginx@{digest}"), format!("r.lan:5000/nginx:latest@{digest}")] {
            for policy in ["", ", imagePullPolicy: IfNotPresent", ", imagePullPolicy: Always"] {
                assert_eq!(found(&format!("image: '{name}'{policy}"), &forbid), [], "{name}{policy}");
            }
        }
    }

    /// kube-linter#232: no tag is latest; kubescape/regolibrary#351: no other word is.
    #[test]
    fn only_latest_and_no_tag_move() {
        let rules = Rules::default();
        assert_eq!(
            found("image: 'r.lan:5000/a', imagePullPolicy: IfNotPresent", &rules),
            one("moving-tag", Status::Fail)
        );
        assert_eq!(found("image: a", &rules), one("moving-tag", Status::Warn));
        assert_eq!(found("image: 'a:befacaad', imagePullPolicy: IfNotPresent", &rules), []);
        let forbid = Rules { forbid_tag: vec![Pattern::new("latest").unwrap()], ..Rules::default() };
        assert_eq!(found("image: a", &forbid), one("tag", Status::Fail));
    }

    #[test]
    fn a_name_that_the_kubelet_refuses_fails_and_one_that_is_filled_in_later_is_unknown() {
        let rules = Rules::default();
        assert_eq!(found("image: 'Nginx:1'", &rules), one("image", Status::Fail));
        assert_eq!(found("image: '$(IMAGE)'", &rules), one("policy", Status::Unknown));
        assert_eq!(
            found("image: '$(IMAGE)', imagePullPolicy: Always", &rules),
            one("image", Status::Unknown)
        );
        assert_eq!(found("image: 'a:1', imagePullPolicy: always", &rules), one("policy", Status::Fail));
    }
}
