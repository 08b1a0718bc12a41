//! Compares Calico's version in the document, in the manifest and in the cluster.

use clap::Args;
use cli::{Answer, Context, Error, Input, Out};
use records::{Action, Change, Finding, Severity, Status};
use version::SemanticVersion;

use crate::edit::ensure_single_stdin;
use crate::{MAX_INPUT_BYTES, parse};

const UPGRADE_URL: &str = "https://docs.tigera.io/calico/latest/operations/upgrading/kubernetes-upgrade";
const REQUIREMENTS_URL: &str = "https://docs.tigera.io/calico/latest/getting-started/kubernetes/requirements";
/// The minor versions of Calico 3, with the oldest and newest Kubernetes that each is tested with.
const TESTED_KUBERNETES: [(u64, u64, u64); 4] = [(29, 29, 32), (31, 32, 35), (32, 34, 36), (33, 35, 37)];

/// The options of `versions`.
#[derive(Args)]
pub(crate) struct VersionArgs {
    /// The platform document
    #[arg(long, value_name = "FILE")]
    platform: Input,
    /// The images of calico-node in the cluster, separated by whitespace
    #[arg(long, value_name = "FILE")]
    installed: Option<Input>,
    /// The manifest that would be applied, if there is one
    file: Option<Input>,
}

/// The release that a manifest installs.
#[derive(Clone, Debug)]
enum Offered {
    Version(SemanticVersion),
    /// The image's tag is no known version.
    Unknown(String),
    /// There is no manifest, or only the operator's resources, which leave the version to the operator.
    Nothing,
}

pub(crate) fn run(args: &VersionArgs, out: &mut Out) -> cli::Result {
    ensure_single_stdin([Some(&args.platform), args.installed.as_ref(), args.file.as_ref()])?;
    let cluster = args.platform.parse_document(platform::parse)?.cluster;
    let cni = cluster.cni.ok_or_else(|| Error::invalid("reading the platform", "it has no cluster.cni"))?;
    let wanted: SemanticVersion = cni.calico.parse().invalid("reading cluster.cni.calico")?;
    let kubernetes: SemanticVersion = cluster.kubernetes.parse().invalid("reading cluster.kubernetes")?;
    let images =
        args.installed.as_ref().map(|file| file.read_text(MAX_INPUT_BYTES)).transpose()?.unwrap_or_default();
    let installed: Vec<_> = images.split_whitespace().filter_map(tag_version).collect();

    let offered = args.file.as_ref().map_or(Ok(Offered::Nothing), read_offered)?;
    // The document may leave the patch number to the manifest.
    let target = match &offered {
        Offered::Version(version) if version.precision > wanted.precision && is_same(version, &wanted) => {
            version
        }
        _ => &wanted,
    };

    let mut findings = check(&offered, &installed, target);
    findings.extend(check_kubernetes(&wanted, &kubernetes));
    let is_refused = findings.iter().any(Finding::is_failing);
    let outdated = installed.iter().min().filter(|oldest| !is_same(oldest, target) && !is_refused);
    if let Some(oldest) = outdated {
        out.emit(&Change {
            target: "calico".into(),
            path: None,
            action: Action::Update,
            before_sha256: None,
            after_sha256: None,
            diff: Some(format!("-calico {}\n+calico {}\n", name(oldest), name(target))),
        })?;
    }

    let file = args.file.as_ref().map(ToString::to_string);
    let answer =
        out.emit_findings(findings.into_iter().map(|finding| Finding { file: file.clone(), ..finding }))?;
    Ok(if outdated.is_some() { Answer::No } else { answer })
}

fn read_offered(file: &Input) -> cli::Result<Offered> {
    let text = file.read_text(MAX_INPUT_BYTES)?;
    let stream = parse(&text, file)?;
    let image = |container| calico::container_image(&stream, container).and_then(yaml::edit::Node::text);
    let (image, version) = match (image("calico-node"), image("tigera-operator")) {
        (Some(image), _) => (image, tag_version(image)),
        (None, Some(image)) => {
            (image, tag_version(image).and_then(|operator| installed_by_operator(&operator)))
        }
        (None, None) => return Ok(Offered::Nothing),
    };
    Ok(version.map_or_else(|| Offered::Unknown(image.to_owned()), Offered::Version))
}

/// Returns the version in an image's tag, without a suffix such as that of a FIPS build.
fn tag_version(image: &str) -> Option<SemanticVersion> {
    let (_, tag) = image.split('@').next()?.rsplit('/').next()?.split_once(':')?;
    tag.split('-').next()?.parse().ok().filter(|version: &SemanticVersion| version.precision == 3)
}

/// Every second minor version of the operator belongs to the next one of Calico: 1.40 to 3.31. Their patch
/// numbers are unrelated.
fn installed_by_operator(operator: &SemanticVersion) -> Option<SemanticVersion> {
    let [major, minor, _] = operator.numbers;
    if major != 1 || !(30..=42).contains(&minor) || !minor.is_multiple_of(2) {
        return None;
    }
    Some(SemanticVersion { numbers: [3, minor / 2 + 11, 0], prerelease: String::new(), precision: 2 })
}

/// Compares the numbers that both versions specify.
fn is_same(a: &SemanticVersion, b: &SemanticVersion) -> bool {
    let precision = a.precision.min(b.precision);
    a.numbers[..precision] == b.numbers[..precision]
}

fn name(version: &SemanticVersion) -> String {
    let numbers: Vec<_> = version.numbers[..version.precision].iter().map(u64::to_string).collect();
    format!("v{}", numbers.join("."))
}

fn check(offered: &Offered, installed: &[SemanticVersion], target: &SemanticVersion) -> Vec<Finding> {
    let failure = |check: &str, current: String, why: &str, fix: String| Finding {
        tool: "calico-cidr".into(),
        target: "calico".into(),
        check: check.into(),
        status: Status::Fail,
        severity: Severity::High,
        current: Some(current),
        want: Some(name(target)),
        why: why.into(),
        fix: Some(fix),
        reference: Some(UPGRADE_URL.into()),
        ..Finding::default()
    };

    let use_manifest = || format!("use the manifest of {}, or correct cluster.cni.calico", name(target));
    let mut findings = Vec::new();
    match offered {
        Offered::Version(version) if !is_same(version, target) => {
            findings.push(failure(
                "version",
                name(version),
                "the manifest has another version than the document",
                use_manifest(),
            ));
        }
        Offered::Unknown(image) => {
            let finding =
                failure("version", image.clone(), "the image does not tell Calico's version", use_manifest());
            findings.push(Finding { status: Status::Warn, severity: Severity::Medium, ..finding });
        }
        _ => {}
    }

    let others = || installed.iter().filter(|version| !is_same(version, target));
    if let Some(newest) = others().max().filter(|newest| *newest > target) {
        let fix = format!("set cluster.cni.calico to {} or newer, and use its manifest", name(newest));
        findings.push(failure(
            "downgrade",
            name(newest),
            "the cluster has a newer Calico, which cannot be downgraded",
            fix,
        ));
    } else if let Some(oldest) = others().min() {
        // Until 3.32 the upgrade guides start from 3.15, and since then from the two previous releases.
        let minor = target.numbers[1];
        let oldest_supported = if minor >= 33 { minor - 2 } else { minor.min(15) };
        if oldest.numbers[1] < oldest_supported {
            let why = format!("Calico supports this upgrade only from v3.{oldest_supported} or later");
            findings.push(failure(
                "upgrade-path",
                name(oldest),
                &why,
                format!("upgrade to v3.{oldest_supported} first"),
            ));
        } else if matches!(offered, Offered::Nothing) {
            let fix = "give the new calico.yaml; for the operator, its CRDs, tigera-operator.yaml and the Installation in one file";
            findings.push(failure(
                "manifest",
                name(oldest),
                "the cluster has an older Calico, and no manifest upgrades it",
                fix.into(),
            ));
        }
    }

    findings
}

/// Other versions may work, so this is a warning.
fn check_kubernetes(calico: &SemanticVersion, kubernetes: &SemanticVersion) -> Option<Finding> {
    let (_, oldest, newest) =
        TESTED_KUBERNETES.iter().find(|(minor, ..)| calico.numbers[..2] == [3, *minor])?;
    let (status, severity, verb) = if (*oldest..=*newest).contains(&kubernetes.numbers[1]) {
        (Status::Pass, Severity::Info, "is")
    } else {
        (Status::Warn, Severity::Medium, "is not")
    };
    Some(Finding {
        tool: "calico-cidr".into(),
        target: "calico".into(),
        check: "kubernetes".into(),
        status,
        severity,
        current: Some(kubernetes.to_string()),
        want: Some(format!("1.{oldest} to 1.{newest}")),
        why: format!("Calico {} {verb} tested with this version of Kubernetes", name(calico)),
        fix: if status == Status::Warn {
            Some("set cluster.cni.calico to a release that lists this Kubernetes".into())
        } else {
            None
        },
        reference: Some(REQUIREMENTS_URL.into()),
        ..Finding::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn v(text: &str) -> SemanticVersion {
        text.parse().unwrap()
    }

    fn checks(offered: &Offered, installed: &[&str], target: &str) -> Vec<String> {
        let installed: Vec<_> = installed.iter().map(|version| v(version)).collect();
        check(offered, &installed, &v(target)).into_iter().map(|finding| finding.check).collect()
    }

    fn upgrade(installed: &[&str], target: &str) -> Vec<String> {
        checks(&Offered::Version(v(target)), installed, target)
    }

    #[test]
    fn allows_the_upgrades_that_calico_documents() {
        for (from, to) in
            [("3.31.2", "3.31.7"), ("3.15.0", "3.32.1"), ("3.31.7", "3.33.0"), ("3.32.1", "3.32.1")]
        {
            assert_eq!(upgrade(&[from], to), [""; 0], "{from} {to}");
        }
        assert_eq!(upgrade(&["3.30.4"], "3.33.0"), ["upgrade-path"]);
        assert_eq!(upgrade(&["3.14.2"], "3.31.7"), ["upgrade-path"]);
    }

    #[test]
    fn a_half_finished_rollout_can_only_go_on() {
        assert_eq!(upgrade(&["3.31.7", "3.32.1"], "3.32.1"), [""; 0]);
        assert_eq!(upgrade(&["3.31.7", "3.32.1"], "3.31.7"), ["downgrade"]);
        assert_eq!(upgrade(&["3.31.7"], "3.31.6"), ["downgrade"]);
    }

    #[test]
    fn the_manifest_must_have_the_documents_version() {
        assert_eq!(checks(&Offered::Version(v("3.31.6")), &[], "3.31.7"), ["version"]);
        assert_eq!(checks(&Offered::Version(v("3.31.6")), &[], "3.31"), [""; 0]);
        assert_eq!(checks(&Offered::Nothing, &["3.31.6"], "3.31.7"), ["manifest"]);
        assert_eq!(checks(&Offered::Nothing, &["3.31.7"], "3.31.7"), [""; 0]);
    }

    #[test]
    fn reads_versions_from_images_of_calico_and_its_operator() {
        assert_eq!(tag_version("mirror.test:5000/calico/node:v3.31.7-fips@sha256:0a"), Some(v("3.31.7")));
        assert_eq!(tag_version("mirror.test:5000/calico/node"), None);
        assert_eq!(installed_by_operator(&v("1.40.3")).as_ref().map(name).as_deref(), Some("v3.31"));
        assert_eq!(installed_by_operator(&v("1.41.0")), None);
    }

    #[test]
    fn warns_only_where_the_tested_versions_are_known() {
        assert_eq!(check_kubernetes(&v("3.32.1"), &v("1.37.0")).unwrap().status, Status::Warn);
        assert_eq!(check_kubernetes(&v("3.32.1"), &v("1.36.3")).unwrap().status, Status::Pass);
        assert!(check_kubernetes(&v("3.40.0"), &v("1.36.3")).is_none());
    }
}
