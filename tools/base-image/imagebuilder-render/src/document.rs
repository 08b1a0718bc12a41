//! The document of an image.

use units::Size;
use yaml::{Field, Problem, Problems};

/// An image, and how it is made.
#[derive(Debug)]
pub(crate) struct Image {
    pub(crate) name: String,
    pub(crate) account: String,
    pub(crate) region: String,
    pub(crate) parent: String,
    pub(crate) components: Vec<Component>,
    pub(crate) disk: Option<Disk>,
    pub(crate) build: Build,
    pub(crate) distribute: Distribute,
    pub(crate) schedule: Option<String>,
    pub(crate) tags: Vec<(String, String)>,
}

/// A step on the way to the image.
#[derive(Debug)]
pub(crate) enum Component {
    /// One that is there: Amazon's own, or somebody else's.
    Arn(String),
    Own(Own),
}

/// One made of scripts.
#[derive(Debug)]
pub(crate) struct Own {
    pub(crate) name: String,
    pub(crate) source: Source,
}

#[derive(Debug)]
pub(crate) enum Source {
    /// Files: what is run on the machine that becomes the image, and on one that was made of it.
    Scripts { script: Option<String>, test: Option<String> },
    /// A whole document of a component.
    Document(String),
    /// One that lies in S3.
    Uri(String),
}

#[derive(Debug)]
pub(crate) struct Disk {
    pub(crate) device: String,
    pub(crate) gib: u64,
    pub(crate) kind: String,
    pub(crate) encrypted: bool,
}

/// The machine on which it is made.
#[derive(Debug)]
pub(crate) struct Build {
    pub(crate) profile: String,
    pub(crate) types: Vec<String>,
    pub(crate) subnet: Option<String>,
    pub(crate) security_groups: Vec<String>,
    pub(crate) logs: Option<String>,
}

/// Where it goes.
#[derive(Debug)]
pub(crate) struct Distribute {
    pub(crate) regions: Vec<String>,
    pub(crate) accounts: Vec<String>,
}

/// Reads the document; everything that is wrong is told in one go.
pub(crate) fn parse(text: &str) -> Result<Image, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let image = decode(&Field::root(&tree, &problems));
    match image {
        Some(image) if problems.is_empty() => Ok(image),
        _ => Err(problems.into_sorted()),
    }
}

fn decode(root: &Field) -> Option<Image> {
    let mut keys = root.mapping()?;
    keys.required("version", |field| field.integer(1..=1_u8));
    let name = keys.required("name", name);
    let account = keys.required("account", account);
    let region = keys.required("region", region);
    let parent = keys.required("parent", |field| {
        let text = field.text()?;
        let is_known = ["ami-", "ssm:", "arn:aws"].iter().any(|start| text.starts_with(start));
        if !is_known {
            field.report("the base image must be ami-…, ssm:PARAMETER, or the ARN of an image");
        }
        Some(text)
    });
    let components = keys.required("components", |field| field.list(component));
    let disk = keys.optional("disk", disk);
    let build = keys.required("build", build);
    let regions = region.iter().cloned().collect();
    let distribute = keys.optional_or("distribute", Distribute { regions, accounts: Vec::new() }, |field| {
        let mut keys = field.mapping()?;
        let regions = keys.required("regions", |field| field.list(self::region));
        let accounts = keys.optional_or("accounts", Vec::new(), |field| field.list(self::account));
        keys.finish();
        Some(Distribute { regions: regions?, accounts })
    });
    let schedule = keys.optional("schedule", |field| {
        let text = field.text()?;
        if !["cron(", "rate("].iter().any(|start| text.starts_with(start)) || !text.ends_with(')') {
            field.report("a schedule must be cron(…) or rate(…)");
        } else if text.strip_prefix("cron(").is_some_and(|fields| !is_cron(fields)) {
            field.report_with_hint(
                "cron(…) needs six fields, with `?` for the day of the month or of the week",
                "for example cron(0 4 ? * mon *)",
            );
        }
        Some(text)
    });
    let tags = keys.optional_or("tags", Vec::new(), |field| {
        let all = field.entries()?.into_iter();
        Some(all.filter_map(|(name, field)| Some((name.to_owned(), field.text()?))).collect())
    });
    keys.finish();
    let components = components?;
    let own = components
        .iter()
        .filter_map(|one| if let Component::Own(own) = one { Some(&own.name) } else { None });
    let mut names: Vec<_> = own.collect();
    names.sort();
    if names.windows(2).any(|two| two[0] == two[1]) {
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
        distribute,
        schedule,
        tags,
    })
}

/// <https://docs.aws.amazon.com/imagebuilder/latest/userguide/cron-expressions.html>
fn is_cron(fields: &str) -> bool {
    let fields: Vec<_> = fields.split_whitespace().collect();
    matches!(fields[..], [_, _, "?", _, _, _] | [_, _, _, _, "?", _])
}

/// As they stand in ARNs, so that nobody has to look up what a name became there.
fn name(field: &Field) -> Option<String> {
    let text = field.text()?;
    let is_good = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !(3..=128).contains(&text.len()) || !text.chars().all(is_good) {
        field.report("a name must have 3 to 128 lower-case letters, digits and dashes");
    }
    Some(text)
}

fn account(field: &Field) -> Option<String> {
    let text = field.text()?;
    if text.len() != 12 || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        field.report_with_hint("an account has 12 digits", "in quotes, or YAML drops a 0 at the beginning");
    }
    Some(text)
}

fn region(field: &Field) -> Option<String> {
    let text = field.text()?;
    let is_good = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if text.is_empty() || !text.chars().all(is_good) {
        field.report("a region must look like eu-west-1");
    }
    Some(text)
}

fn component(field: &Field) -> Option<Component> {
    if let yaml::Value::Text(_) = field.value() {
        let text = field.text()?;
        if !text.starts_with("arn:aws")
            || !text.split(':').nth(5).is_some_and(|it| it.starts_with("component/"))
        {
            field.report("a component is an ARN, or has a name and a script");
        }
        return Some(Component::Arn(text));
    }
    let mut keys = field.mapping()?;
    let name = keys.required("name", self::name);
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
    Some(Component::Own(Own { name: name?, source }))
}

fn disk(field: &Field) -> Option<Disk> {
    let mut keys = field.mapping()?;
    let device = keys.optional_or("device", "/dev/xvda".to_owned(), Field::text);
    let size = keys.required("size", |field| {
        let size = field.parse::<Size>()?;
        if !(1..=16000).contains(&(size.bytes >> 30)) || size.bytes % (1 << 30) != 0 {
            field.report("a disk must have 1GiB to 16000GiB, in whole GiB");
        }
        Some(size)
    });
    let kinds = ["gp3", "gp2", "io1", "io2", "st1", "sc1", "standard"].map(|word| (word, word.to_owned()));
    let kind = keys.optional_or("type", "gp3".to_owned(), |field| field.one_of(&kinds));
    let encrypted = keys.optional_or("encrypted", true, Field::boolean);
    keys.finish();
    Some(Disk { device, gib: size?.bytes >> 30, kind, encrypted })
}

fn build(field: &Field) -> Option<Build> {
    let mut keys = field.mapping()?;
    let profile = keys.required("profile", |field| {
        let text = field.text()?;
        let is_good = |c: char| c.is_ascii_alphanumeric() || "_+=,.@-".contains(c);
        if text.is_empty() || text.len() > 256 || !text.chars().all(is_good) {
            field.report("not the name of an instance profile (its ARN is not accepted)");
        }
        Some(text)
    });
    let types = keys.optional_or("types", Vec::new(), |field| field.list(Field::text));
    let subnet = keys.optional("subnet", Field::text);
    let security_groups = keys.optional_or("security_groups", Vec::new(), |field| field.list(Field::text));
    let logs = keys.optional("logs", Field::text);
    keys.finish();
    if subnet.is_some() == security_groups.is_empty() {
        field.report("subnet and security_groups must be used together");
    }
    Some(Build { profile: profile?, types, subnet, security_groups, logs })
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
    fn all_that_is_wrong_is_told_at_once() {
        let wrong = IMAGE
            .replace("\"012345678901\"", "12345678901")
            .replace("name: base", "name: Base Image")
            .replace("parent: ami", "parent: debian")
            .replace("script: harden.sh", "document: a.yaml")
            .replace("{profile: image-builder}", "{profile: a/b, subnet: subnet-1}");
        assert_eq!(parse(&wrong).unwrap_err().len(), 6, "{:?}", parse(&wrong));
        assert!(parse(IMAGE).is_ok());
    }

    #[test]
    fn a_name_that_would_be_another_in_its_arn_is_refused() {
        assert_eq!(parse(&IMAGE.replace("name: harden", "name: harden_os")).unwrap_err().len(), 1);
    }

    // hashicorp/terraform-provider-aws#17665
    #[test]
    fn a_line_of_a_crontab_is_no_schedule() {
        let is_taken = |schedule: &str| parse(&format!("{IMAGE}schedule: {schedule}\n")).is_ok();
        assert!(is_taken("cron(0 4 ? * mon *)") && is_taken("cron(0 4 1 * ? *)") && is_taken("rate(1 day)"));
        assert!(!is_taken("cron(0 4 * * mon)") && !is_taken("cron(0 4 * * mon *)"));
    }

    #[test]
    fn an_arn_inside_an_arn_is_no_component() {
        assert!(parse(&IMAGE.replace("- arn:", "- arn:aws:imagebuilder:arn:")).is_err());
        assert!(parse(&IMAGE.replace(":aws:component", ":aws-marketplace:component")).is_ok());
    }
}
