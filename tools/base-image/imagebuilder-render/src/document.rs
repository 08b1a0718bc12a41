//! Parses and validates the input document.

use std::collections::BTreeMap;

use aws::change::{Cron, parse_rate_minutes};
use yaml::{Field, Problem, Problems};

use crate::disk::{Disk, KmsKey};
use crate::parameters::{self, Parameters};

/// A parsed input document: an image and the settings of its pipeline.
#[derive(Debug)]
pub(crate) struct Image {
    pub(crate) name: String,
    pub(crate) account: String,
    pub(crate) region: String,
    pub(crate) parent: String,
    pub(crate) components: Vec<Component>,
    pub(crate) disk: Option<Disk>,
    pub(crate) build: BuildSettings,
    pub(crate) distribution: Distribution,
    pub(crate) schedule: Option<Schedule>,
    pub(crate) tags: Vec<(String, String)>,
}

#[derive(Debug)]
pub(crate) struct Component {
    pub(crate) origin: Origin,
    pub(crate) parameters: Parameters,
}

#[derive(Debug)]
pub(crate) enum Origin {
    /// An existing component, from Amazon or another owner.
    Arn(String),
    Custom(CustomComponent),
}

#[derive(Debug)]
pub(crate) struct CustomComponent {
    pub(crate) name: String,
    pub(crate) source: Source,
}

#[derive(Debug)]
pub(crate) enum Source {
    /// The paths of the script for the build instance, and of the one for the test instance.
    Scripts { script: Option<String>, test: Option<String> },
    /// The path of a complete component document.
    Document(String),
    /// The URI of a component document in S3.
    Uri(String),
}

/// The times at which the pipeline starts.
#[derive(Debug)]
pub(crate) struct Schedule {
    pub(crate) expression: String,
    /// Whether a build starts only if the parent or a component has a new version.
    pub(crate) needs_updates: bool,
    /// Whether the expression names only past years.
    pub(crate) has_ended: bool,
}

/// The settings of the build instance, for the infrastructure configuration.
#[derive(Debug)]
pub(crate) struct BuildSettings {
    pub(crate) instance_profile: String,
    pub(crate) instance_types: Vec<String>,
    pub(crate) subnet: Option<String>,
    pub(crate) security_groups: Vec<String>,
    pub(crate) log_bucket: Option<String>,
}

/// The regions that the image is copied to, and the accounts that may launch it.
#[derive(Debug, Default)]
pub(crate) struct Distribution {
    pub(crate) regions: Vec<String>,
    pub(crate) accounts: Vec<String>,
    /// The keys that encrypt the copies, by region.
    pub(crate) kms_keys: BTreeMap<String, KmsKey>,
}

impl Image {
    /// Returns the settings that AWS accepts but that probably do not do what the user meant, each with a hint.
    pub(crate) fn warnings(&self) -> Vec<(String, &'static str)> {
        let mut warnings = Vec::new();
        if self.schedule.as_ref().is_some_and(|schedule| schedule.has_ended) {
            let message = "schedule: its year is over, so the pipeline never starts";
            warnings.push((message.to_owned(), "use * for the year"));
        }

        let Some(disk) = &self.disk else { return warnings };
        if disk.misses_root_device_of(&self.parent) {
            let message =
                "disk: /dev/xvda is probably not the root device of this parent, so a second disk is added";
            warnings.push((message.to_owned(), "set `device`, usually to /dev/sda1"));
        }

        let Distribution { regions, accounts, kms_keys } = &self.distribution;
        let has_key =
            |region: &str| kms_keys.contains_key(region) || region == self.region && disk.kms_key.is_some();
        let regions: Vec<_> = regions.iter().map(String::as_str).filter(|region| !has_key(region)).collect();
        if disk.is_encrypted && !accounts.is_empty() && !regions.is_empty() {
            let message = format!(
                "distribute: in {} the default EBS key encrypts the image; sharing fails if that is aws/ebs",
                regions.join(", ")
            );
            warnings.push((message, "set disk.kms_key and distribute.kms_keys, or `encrypted: false`"));
        }

        warnings
    }
}

/// Parses the input document, or returns all its problems.
pub(crate) fn parse(text: &str) -> Result<Image, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let image = parse_image(&Field::root(&tree, &problems));
    match image {
        Some(image) if problems.is_empty() => Ok(image),
        _ => Err(problems.into_sorted()),
    }
}

fn parse_image(root: &Field) -> Option<Image> {
    let mut keys = root.mapping()?;
    keys.required("version", |field| field.integer(1..=1_u8));
    let name = keys.required("name", parse_name);
    let account = keys.required("account", parse_account);
    let region = keys.required("region", parse_region);
    let parent = keys.required("parent", |field| {
        let parent_image = field.text()?;
        let has_valid_prefix =
            ["ami-", "ssm:", "arn:aws"].iter().any(|prefix| parent_image.starts_with(prefix));
        if !has_valid_prefix {
            field.report("the base image must be ami-…, ssm:PARAMETER, or the ARN of an image");
        }
        Some(parent_image)
    });

    let components = keys.required("components", |field| field.list(parse_component));
    let disk = keys.optional("disk", |field| Disk::parse(field, region.as_deref()));
    let build = keys.required("build", parse_build);
    let disk_key = disk.as_ref().and_then(|disk| disk.kms_key.as_ref());
    let distribution = keys.optional("distribute", |field| parse_distribution(field, disk_key));
    let distribution = distribution.unwrap_or_else(|| Distribution {
        regions: region.iter().cloned().collect(),
        ..Distribution::default()
    });

    let schedule = keys.optional("schedule", parse_schedule);
    let needs_updates = keys.optional_or("rebuild", false, |field| {
        let needs_updates = field.one_of(&[("always", false), ("on-updates", true)])?;
        if schedule.is_none() {
            field.report("only a pipeline with a `schedule` rebuilds by itself");
        } else if needs_updates && !can_have_updates(parent.as_deref()?, components.as_deref()?) {
            field.report_with_hint(
                "the pipeline would never start: the parent and all components have fixed versions",
                "use `always`, a parent from ssm:PARAMETER, or an ARN with a version such as x.x.x",
            );
        }
        Some(needs_updates)
    });

    let schedule = schedule.map(|schedule| Schedule { needs_updates, ..schedule });
    let tags = keys.optional_or("tags", Vec::new(), |field| {
        let entries = field.entries()?.into_iter();
        Some(entries.filter_map(|(name, field)| Some((name.to_owned(), field.text()?))).collect())
    });
    keys.finish();

    let components = components?;
    let custom_names = components.iter().filter_map(|entry| {
        if let Origin::Custom(custom) = &entry.origin { Some(&custom.name) } else { None }
    });
    let mut names: Vec<_> = custom_names.collect();
    names.sort();
    if names.array_windows().any(|[name, next]| name == next) {
        root.report("two components have the same name");
    }

    if !(1..=20).contains(&components.len()) {
        root.report("an image has 1 to 20 components");
    }

    Some(Image {
        name: name?,
        account: account?,
        region: region?,
        parent: parent?,
        components,
        disk,
        build: build?,
        distribution,
        schedule,
        tags,
    })
}

fn parse_schedule(field: &Field) -> Option<Schedule> {
    let expression = field.text()?;
    let has_ended = match expression.strip_suffix(')').and_then(|call| call.split_once('(')) {
        Some(("cron", fields)) => {
            Cron::parse(&fields.split_whitespace().collect::<Vec<_>>()).map(|cron| cron.has_ended())
        }
        Some(("rate", rate)) => parse_rate_minutes(rate).map(|_| false),
        _ => Err("a schedule must be cron(…) or rate(…)".to_owned()),
    };

    let has_ended = has_ended.unwrap_or_else(|reason| {
        field.report_with_hint(reason, "for example cron(0 4 ? * mon *)");
        false
    });
    Some(Schedule { expression, needs_updates: false, has_ended })
}

/// Whether Image Builder can find a newer dependency: through a parameter, or a wildcard in a version.
fn can_have_updates(parent: &str, components: &[Component]) -> bool {
    let has_wildcard = |arn: &str| arn.split('/').nth(2).is_some_and(|version| version.contains('x'));
    let is_floating =
        |component: &Component| matches!(&component.origin, Origin::Arn(arn) if has_wildcard(arn));
    parent.starts_with("ssm:") || has_wildcard(parent) || components.iter().any(is_floating)
}

fn parse_distribution(field: &Field, disk_key: Option<&KmsKey>) -> Option<Distribution> {
    let mut keys = field.mapping()?;
    let regions = keys.required("regions", |field| field.list(parse_region));
    let accounts = keys.optional_or("accounts", Vec::new(), |field| field.list(parse_account));
    let kms_keys = keys.optional_or("kms_keys", BTreeMap::new(), |field| {
        let parse_entry = |(region, field): (&str, Field)| {
            if !regions.as_ref()?.iter().any(|listed| listed == region) {
                field.report("this region is not in `regions`");
            }
            Some((region.to_owned(), KmsKey::parse(&field, Some(region))?))
        };
        Some(field.entries()?.into_iter().filter_map(parse_entry).collect())
    });

    keys.finish();
    if !accounts.is_empty() && kms_keys.values().chain(disk_key).any(KmsKey::is_aws_managed) {
        field.report_with_hint(
            "an image that is encrypted with a key of AWS cannot be shared with `accounts`",
            "use a customer managed key",
        );
    }
    Some(Distribution { regions: regions?, accounts, kms_keys })
}

/// Parses a resource name. Only names that appear unchanged in ARNs are accepted.
fn parse_name(field: &Field) -> Option<String> {
    let name = field.text()?;
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !(3..=128).contains(&name.len()) || !name.chars().all(is_allowed) {
        field.report("a name must have 3 to 128 lower-case letters, digits and dashes");
    }
    Some(name)
}

fn parse_account(field: &Field) -> Option<String> {
    let account_id = field.text()?;
    if account_id.len() != 12 || !account_id.bytes().all(|byte| byte.is_ascii_digit()) {
        field.report_with_hint("an account has 12 digits", "in quotes, or YAML drops a 0 at the beginning");
    }
    Some(account_id)
}

fn parse_region(field: &Field) -> Option<String> {
    let region = field.text()?;
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if region.is_empty() || !region.chars().all(is_allowed) {
        field.report("a region must look like eu-west-1");
    }
    Some(region)
}

fn parse_component_arn(field: &Field) -> Option<Origin> {
    let arn = field.text()?;
    if !arn.starts_with("arn:aws")
        || !arn.split(':').nth(5).is_some_and(|resource| resource.starts_with("component/"))
    {
        field.report("a component is an ARN, or has a name and a script");
    }
    Some(Origin::Arn(arn))
}

fn parse_component(field: &Field) -> Option<Component> {
    if let yaml::Value::Text(_) = field.value() {
        return Some(Component { origin: parse_component_arn(field)?, parameters: Parameters::new() });
    }

    let mut keys = field.mapping()?;
    let parameters = keys.optional_or("parameters", Parameters::new(), parameters::parse);
    if let Some(arn) = keys.get("arn") {
        keys.finish();
        return Some(Component { origin: parse_component_arn(&arn)?, parameters });
    }

    let name = keys.required("name", self::parse_name);
    let script = keys.optional("script", Field::text);
    let test = keys.optional("test", Field::text);
    let document = keys.optional("document", Field::text);
    let uri = keys.optional("uri", |field| {
        let uri = field.text()?;
        if !uri.starts_with("s3://") {
            field.report("a document elsewhere is at s3://BUCKET/KEY");
        }
        Some(uri)
    });

    keys.finish();
    let source = match (script, test, document, uri) {
        (None, None, Some(document), None) => Source::Document(document),
        (None, None, None, Some(uri)) => Source::Uri(uri),
        (script, test, None, None) if script.is_some() || test.is_some() => Source::Scripts { script, test },
        _ => {
            field.report("a component has script and test, or document, or uri");
            return None;
        }
    };
    if matches!(source, Source::Scripts { .. }) && !parameters.is_empty() {
        field.report("a script has no parameters: use a `document`");
    }

    Some(Component { origin: Origin::Custom(CustomComponent { name: name?, source }), parameters })
}

fn parse_build(field: &Field) -> Option<BuildSettings> {
    let mut keys = field.mapping()?;
    let profile = keys.required("profile", |field| {
        let profile_name = field.text()?;
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_+=,.@-".contains(c);
        if profile_name.is_empty() || profile_name.len() > 256 || !profile_name.chars().all(is_allowed) {
            field.report("not the name of an instance profile (its ARN is not accepted)");
        }
        Some(profile_name)
    });

    let instance_types = keys.optional_or("types", Vec::new(), |field| field.list(Field::text));
    let subnet = keys.optional("subnet", Field::text);
    let security_groups = keys.optional_or("security_groups", Vec::new(), |field| field.list(Field::text));
    let log_bucket = keys.optional("logs", Field::text);
    keys.finish();
    if subnet.is_some() == security_groups.is_empty() {
        field.report("subnet and security_groups must be used together");
    }
    Some(BuildSettings { instance_profile: profile?, instance_types, subnet, security_groups, log_bucket })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const IMAGE: &str = "version: 1
name: base
account: \"012345678901\"
region: eu-west-1
parent: ami-0123456789abcdef0
components:
  - {name: harden, script: harden.sh, test: audit.sh}
  - arn:aws:imagebuilder:eu-west-1:aws:component/update-linux/x.x.x
build: {profile: image-builder}
";

    #[test]
    fn reports_all_problems_at_once() {
        let invalid_document = IMAGE
            .replace("\"012345678901\"", "12345678901")
            .replace("name: base", "name: Base Image")
            .replace("parent: ami", "parent: debian")
            .replace("script: harden.sh", "document: a.yaml")
            .replace("{profile: image-builder}", "{profile: a/b, subnet: subnet-1}");
        assert_eq!(parse(&invalid_document).unwrap_err().len(), 6, "{:?}", parse(&invalid_document));
        assert!(parse(IMAGE).is_ok());
    }

    #[test]
    fn rejects_a_name_that_would_change_in_its_arn() {
        assert_eq!(parse(&IMAGE.replace("name: harden", "name: harden_os")).unwrap_err().len(), 1);
    }

    // hashicorp/terraform-provider-aws#17665
    #[test]
    fn rejects_crontab_syntax_in_a_schedule() {
        let is_valid = |schedule: &str| parse(&format!("{IMAGE}schedule: {schedule}\n")).is_ok();
        assert!(is_valid("cron(0 4 ? * mon *)") && is_valid("cron(0 4 1 * ? *)") && is_valid("rate(1 day)"));
        assert!(!is_valid("cron(0 4 * * mon)") && !is_valid("cron(0 4 * * mon *)"));
    }

    #[test]
    fn rejects_a_nested_component_arn() {
        assert!(parse(&IMAGE.replace("- arn:", "- arn:aws:imagebuilder:arn:")).is_err());
        assert!(parse(&IMAGE.replace(":aws:component", ":aws-marketplace:component")).is_ok());
    }

    #[test]
    fn rebuilding_on_updates_needs_a_dependency_that_can_change() {
        let document = format!("{IMAGE}schedule: rate(1 day)\nrebuild: on-updates\n");
        assert!(parse(&document).unwrap().schedule.unwrap().needs_updates);
        let fixed_document = document.replace("x.x.x", "1.0.2");
        assert!(parse(&fixed_document).unwrap_err()[0].message.contains("never start"));
        assert!(parse(&fixed_document.replace("ami-0123456789abcdef0", "ssm:/base/image")).is_ok());
    }

    #[test]
    fn sharing_an_encrypted_image_needs_a_customer_managed_key_in_each_region() {
        let warnings = |disk: &str, keys: &str| {
            let distribute = "regions: [eu-west-1, us-east-1], accounts: ['210987654321']";
            let document =
                format!("{IMAGE}disk: {{size: 8GiB, {disk}}}\ndistribute: {{{distribute}, {keys}}}\n");
            parse(&document).map(|image| image.warnings())
        };
        assert!(warnings("", "").unwrap()[0].0.contains("in eu-west-1, us-east-1 the default"));
        assert!(warnings("kms_key: alias/a", "").unwrap()[0].0.contains("in us-east-1 the default"));
        assert!(warnings("kms_key: alias/a", "kms_keys: {us-east-1: alias/a}").unwrap().is_empty());
        assert!(warnings("encrypted: false", "").unwrap().is_empty());
        assert!(warnings("kms_key: alias/aws/ebs", "").is_err());
    }
}
