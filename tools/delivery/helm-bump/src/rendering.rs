//! Reads the images in the output of `helm template`, and compares two outputs.
//!
//! The output is scanned as text, since operators get images in arguments, variables and configuration files.

use std::collections::BTreeSet;
use std::fmt;

use oci::Reference;

/// The start of the comment line in which the chart's merged values are rendered, as JSON.
pub(crate) const VALUES_PREFIX: &str = "# helm-bump-values: ";

/// The output of `helm template`.
pub(crate) struct Rendering {
    pub(crate) text: String,
    pub(crate) images: BTreeSet<RenderedImage>,
}

/// An image reference as a template wrote it, which may be malformed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RenderedImage {
    /// The registry and repository, normalized if they are valid.
    pub(crate) name: String,
    pub(crate) tag: Option<String>,
    pub(crate) digest: Option<String>,
    usage: Usage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Usage {
    /// The value of a key `image`.
    Container,
    /// A word in an argument, a variable or a configuration file.
    Mention,
    /// Either of these, in a hook of `helm test`.
    Test,
}

/// Returns an image's full name, without tag and digest.
pub(crate) fn image_name(image: &Reference) -> String {
    format!("{}/{}", image.registry, image.repository)
}

impl RenderedImage {
    fn new(text: &str, usage: Usage) -> Self {
        let (name, tag, digest) = Reference::split(text);
        let reference = name.parse().ok().filter(|_| Reference::split(name).1.is_none());
        let name = reference.map_or_else(|| name.to_owned(), |reference| image_name(&reference));
        Self { name, tag: tag.map(str::to_owned), digest: digest.map(str::to_owned), usage }
    }

    /// Whether it has the requested version. With a digest, the tag may be left out.
    pub(crate) fn has_version(&self, image: &Reference) -> bool {
        let has_tag =
            self.tag == image.tag || image.tag.is_none() || self.tag.is_none() && self.digest.is_some();
        has_tag && self.digest.as_deref() == image.digest.as_ref().map(oci::Digest::as_str)
    }
}

impl fmt::Display for RenderedImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        if let Some(tag) = &self.tag {
            write!(f, ":{tag}")?;
        }
        if let Some(digest) = &self.digest {
            write!(f, "@{digest}")?;
        }
        Ok(())
    }
}

impl Rendering {
    pub(crate) fn new(text: String) -> Self {
        let mut images = BTreeSet::new();
        for document in text.split("\n---") {
            let lines = || document.lines().map(str::trim).filter(|line| !line.starts_with('#'));
            let is_test = lines().any(|line| line.contains("helm.sh/hook") && line.contains("test"));
            let parse = |text, usage| RenderedImage::new(text, if is_test { Usage::Test } else { usage });
            for line in lines() {
                let container = container_image(line);
                images.extend(container.map(|image| parse(image, Usage::Container)));
                images.extend(
                    mentioned_images(line)
                        .filter(|image| Some(*image) != container)
                        .map(|image| parse(image, Usage::Mention)),
                );
            }
        }

        Self { text, images }
    }

    /// Returns the chart's values, merged with those of its dependencies, as JSON.
    pub(crate) fn values(&self) -> &str {
        self.text.lines().find_map(|line| line.strip_prefix(VALUES_PREFIX)).unwrap_or("{}")
    }

    /// Returns the references to an image that decide what runs: those of containers, else mentions, else tests.
    pub(crate) fn uses(&self, name: &str) -> Vec<&RenderedImage> {
        let mut uses: Vec<_> = self.images.iter().filter(|image| image.name == name).collect();
        let usage = uses.iter().map(|image| image.usage).min();
        uses.retain(|image| Some(image.usage) == usage);
        uses
    }

    /// Returns the uses of an image without the variants that follow another, as `1.4-migrations` follows `1.4`.
    pub(crate) fn main_uses(&self, name: &str) -> Vec<&RenderedImage> {
        let uses = self.uses(name);
        let follows = |image: &RenderedImage, main: &RenderedImage| {
            let tags = image.tag.as_ref().zip(main.tag.as_ref());
            tags.is_some_and(|(tag, main)| tag.strip_prefix(main).is_some_and(|rest| rest.starts_with('-')))
        };
        uses.iter().copied().filter(|image| !uses.iter().any(|main| follows(image, main))).collect()
    }

    /// Returns a use of the image `name` that lacks the requested version.
    ///
    /// A chart may run several variants of a repository, such as `1.4` and `1.4-migrations`. The other variants may
    /// stay as they were `before`, or follow to the new version.
    pub(crate) fn find_outdated(
        &self,
        before: &Self,
        name: &str,
        requested: &Reference,
    ) -> Option<&RenderedImage> {
        let uses = self.uses(name);
        let old_uses = before.uses(name);
        let (version, variant) = split_variant(requested.tag.as_deref());
        let had_variant =
            |variant| old_uses.iter().any(|image| split_variant(image.tag.as_deref()).1 == variant);
        let allows_variants = had_variant(variant) && uses.iter().any(|image| image.has_version(requested));

        uses.into_iter().find(|image| {
            let (own_version, own_variant) = split_variant(image.tag.as_deref());
            let has_followed = own_version == version && image.digest.is_none() && had_variant(own_variant);
            let is_other_variant =
                allows_variants && own_variant != variant && (has_followed || old_uses.contains(image));
            !image.has_version(requested) && !is_other_variant
        })
    }

    /// Returns an image other than `name` that differs from the earlier rendering without being `requested`.
    /// The images of tests may follow the tested one.
    pub(crate) fn find_side_effect<'r>(
        &'r self,
        before: &'r Self,
        name: &str,
        requested: &[Reference],
    ) -> Option<&'r RenderedImage> {
        let request =
            |rendered: &RenderedImage| requested.iter().find(|image| image_name(image) == rendered.name);
        let added = self
            .images
            .difference(&before.images)
            .filter(|image| !request(image).is_some_and(|wanted| image.has_version(wanted)));
        let removed = before.images.difference(&self.images).filter(|image| request(image).is_none());
        added.chain(removed).find(|image| image.name != name && image.usage != Usage::Test)
    }
}

fn split_variant(tag: Option<&str>) -> (&str, &str) {
    let tag = tag.unwrap_or_default();
    tag.split_once('-').unwrap_or((tag, ""))
}

/// Returns the value of a line `image: …`.
fn container_image(line: &str) -> Option<&str> {
    let value = line.trim_start_matches(['-', ' ']).strip_prefix("image: ")?;
    Some(value.split(" #").next()?.trim().trim_matches(['"', '\'']))
        .filter(|value| value.starts_with(char::is_alphanumeric))
}

/// Returns the words of a line that are references with a version: with a path, or after a key `image`.
fn mentioned_images(line: &str) -> impl Iterator<Item = &str> {
    let words = line.split(|c: char| !c.is_ascii_alphanumeric() && !"._-/:@".contains(c));
    let mut follows_key = false;
    words.filter(|word| word.len() > 1).filter(move |word| {
        let is_value = std::mem::replace(&mut follows_key, word.trim_end_matches(':').ends_with("image"));
        let (name, tag, digest) = Reference::split(word);
        tag.or(digest).is_some_and(|version| !version.is_empty())
            && (is_value || name.contains('/'))
            && name.parse::<Reference>().is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uses(text: &str, name: &str) -> Vec<String> {
        Rendering::new(text.to_owned()).uses(name).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn containers_count_before_tests_and_mentions() {
        let test = "\n---\n\"helm.sh/hook\": test\nimage: x/y:3\n";
        let mentions = "# x/y:0\nargs: [--sidecar=x/y:2, http://x/y:80]\napp.io/name: x\n";
        assert_eq!(
            uses(&format!("- image: \"x/y:1\" # c\n{mentions}{test}"), "docker.io/x/y"),
            ["docker.io/x/y:1"]
        );
        assert_eq!(uses(&format!("{mentions}{test}"), "docker.io/x/y"), ["docker.io/x/y:2"]);
        assert_eq!(uses(test, "docker.io/x/y"), ["docker.io/x/y:3"]);
        assert_eq!(uses(r#"[{"image": "redis:7"}]"#, "docker.io/library/redis").len(), 1);
    }

    #[test]
    fn another_image_may_change_only_as_requested() {
        let render = |a: &str, b: &str| Rendering::new(format!("image: r.lan/a:{a}\nimage: r.lan/b:{b}\n"));
        let effect = |after: Rendering, requested: &str| {
            after
                .find_side_effect(&render("1", "1"), "r.lan/a", &[requested.parse().unwrap()])
                .map(ToString::to_string)
        };
        assert_eq!(effect(render("2", "1"), "r.lan/a:2"), None);
        assert_eq!(effect(render("2", "1\n---\nhelm.sh/hook: test\nimage: r.lan/b:2"), "r.lan/a:2"), None);
        assert_eq!(effect(render("2", "2"), "r.lan/b:2"), None);
        assert_eq!(effect(render("2", "2"), "r.lan/b:3").as_deref(), Some("r.lan/b:2"));
        assert_eq!(effect(render("2:1", "1"), "r.lan/a:2").as_deref(), Some("r.lan/a:2:1"));
    }

    #[test]
    fn another_variant_may_stay_or_follow() {
        let render =
            |tags: [&str; 2]| Rendering::new(tags.map(|tag| format!("image: r.lan/a:{tag}\n")).concat());
        let requested = "r.lan/a:2".parse().unwrap();
        let is_done =
            |before, after| render(after).find_outdated(&render(before), "r.lan/a", &requested).is_none();
        assert!(is_done(["1", "1-jobs"], ["2", "2-jobs"]) && is_done(["1", "1-jobs"], ["2", "1-jobs"]));
        assert!(!is_done(["1", "0"], ["2", "0"]) && !is_done(["1", "1-jobs"], ["1", "2-jobs"]));
        assert!(
            !is_done(["1-web", "1-jobs"], ["2-web", "2-jobs"])
                && !is_done(["1", "1-jobs"], ["2", "2-1-jobs"])
        );
    }

    proptest::proptest! {
        #![proptest_config(proptest::test_runner::Config { failure_persistence: None, ..Default::default() })]

        #[test]
        fn any_output_is_scanned_without_a_panic(text in "(image: |[a/:@é\"# \n-]){0,30}") {
            assert!(Rendering::new(text).images.iter().all(|image| !image.name.contains('\n')));
        }
    }
}
