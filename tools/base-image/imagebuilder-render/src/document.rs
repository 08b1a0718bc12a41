//! Parses and validates the input document.

use units::Size;
use yaml::{Field, Problem, Problems};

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
    pub(crate) schedule: Option<String>,
    pub(crate) tags: Vec<(String, String)>,
}

/// A component of the image recipe.
#[derive(Debug)]
pub(crate) enum Component {
    /// An existing component, from Amazon or another owner.
    Arn(String),
    Custom(CustomComponent),
}

/// A component that this tool creates.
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

#[derive(Debug)]
pub(crate) struct Disk {
    pub(crate) device: String,
    pub(crate) size_gib: u64,
    pub(crate) volume_type: String,
    pub(crate) encrypted: bool,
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
#[derive(Debug)]
pub(crate) struct Distribution {
    pub(crate) regions: Vec<String>,
    pub(crate) accounts: Vec<String>,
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
    let disk = keys.optional("disk", parse_disk);
    let build = keys.required("build", parse_build);
    let regions = region.iter().cloned().collect();
    let distribution =
        keys.optional_or("distribute", Distribution { regions, accounts: Vec::new() }, |field| {
            let mut keys = field.mapping()?;
            let regions = keys.required("regions", |field| field.list(self::parse_region));
            let accounts = keys.optional_or("accounts", Vec::new(), |field| field.list(self::parse_account));
            keys.finish();
            Some(Distribution { regions: regions?, accounts })
        });
    let schedule = keys.optional("schedule", |field| {
        let expression = field.text()?;
        if !["cron(", "rate("].iter().any(|prefix| expression.starts_with(prefix))
            || !expression.ends_with(')')
        {
            field.report("a schedule must be cron(…) or rate(…)");
        } else if expression.strip_prefix("cron(").is_some_and(|fields| !is_cron(fields)) {
            field.report_with_hint(
                "cron(…) needs six fields, with `?` for the day of the month or of the week",
                "for example cron(0 4 ? * mon *)",
            );
        }
        Some(expression)
    });
    let tags = keys.optional_or("tags", Vec::new(), |field| {
        let entries = field.entries()?.into_iter();
        Some(entries.filter_map(|(name, field)| Some((name.to_owned(), field.text()?))).collect())
    });
    keys.finish();
    let components = components?;
    let custom_names = components
        .iter()
        .filter_map(|entry| if let Component::Custom(custom) = entry { Some(&custom.name) } else { None });
    let mut names: Vec<_> = custom_names.collect();
    names.sort();
    if names.windows(2).any(|pair| pair[0] == pair[1]) {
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

/// Whether `fields` is a cron expression that Image Builder accepts:
/// <https://docs.aws.amazon.com/imagebuilder/latest/userguide/cron-expressions.html>
fn is_cron(fields: &str) -> bool {
    let fields: Vec<_> = fields.split_whitespace().collect();
    matches!(fields[..], [_, _, "?", _, _, _] | [_, _, _, _, "?", _])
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

fn parse_component(field: &Field) -> Option<Component> {
    if let yaml::Value::Text(_) = field.value() {
        let arn = field.text()?;
        if !arn.starts_with("arn:aws")
            || !arn.split(':').nth(5).is_some_and(|resource| resource.starts_with("component/"))
        {
            field.report("a component is an ARN, or has a name and a script");
        }
        return Some(Component::Arn(arn));
    }
    let mut keys = field.mapping()?;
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
    Some(Component::Custom(CustomComponent { name: name?, source }))
}

fn parse_disk(field: &Field) -> Option<Disk> {
    let mut keys = field.mapping()?;
    let device = keys.optional_or("device", "/dev/xvda".to_owned(), Field::text);
    let size = keys.required("size", |field| {
        let size = field.parse::<Size>()?;
        if !(1..=16000).contains(&(size.bytes >> 30)) || size.bytes % (1 << 30) != 0 {
            field.report("a disk must have 1GiB to 16000GiB, in whole GiB");
        }
        Some(size)
    });
    let volume_types =
        ["gp3", "gp2", "io1", "io2", "st1", "sc1", "standard"].map(|name| (name, name.to_owned()));
    let volume_type = keys.optional_or("type", "gp3".to_owned(), |field| field.one_of(&volume_types));
    let encrypted = keys.optional_or("encrypted", true, Field::boolean);
    keys.finish();
    Some(Disk { device, size_gib: size?.bytes >> 30, volume_type, encrypted })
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
}
