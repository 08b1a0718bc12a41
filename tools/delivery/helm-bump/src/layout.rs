//! Finds the places of an image by the layouts that charts, Kustomize and Argo CD use.
//!
//! A [`Place`] is the key that holds the image's version. A mapping may describe several images, whose keys differ in
//! a prefix, here called the family: `sidecarImage` and `sidecarImageTag` have the family `sidecar`.
//!
//! ```yaml
//! image: registry.lan/shop/api:1.4
//! image: {registry: registry.lan, repository: shop/api, tag: "1.4", digest: ""}
//! {image: registry.lan/shop/api, imageTag: "1.4"}
//! {global: {image: {registry: registry.lan}}, api: {image: {image: shop/api, tag: "1.4"}}}
//! {imageRegistry: registry.lan, imageNamespace: shop, image: {name: api}}
//! images: [{name: shop/api, newName: registry.lan/shop/api, newTag: "1.4"}]
//! kustomize: {images: ["api=registry.lan/shop/api:1.4"]}
//! ```

use oci::Reference;

use crate::key::{self, Role};
use crate::path::{Path, Step};
use crate::place::Place;
use crate::values::{Origin, Section, Values};

/// The most registries and namespaces of enclosing mappings that are tried before a name.
const MAX_INHERITED_PREFIXES: usize = 16;

/// Finds every place of the image's repository.
pub(crate) fn find_places<'v>(values: &'v Values<'v>, image: &Reference) -> Vec<Place<'v>> {
    let mut places = Vec::new();
    for section in &values.sections {
        let finder = Finder { values, section, image };
        if is_kustomize_image(section) {
            places.extend(finder.kustomize_place());
        } else {
            places.extend(section.scalars.keys().filter_map(|key| finder.place_at(key)));
            places.extend(finder.global_override());
        }
    }

    places
}

/// Whether a name is the image's repository, however it is shortened.
pub(crate) fn is_same_repository(name: &str, image: &Reference) -> bool {
    name.parse::<Reference>()
        .is_ok_and(|other| (&other.registry, &other.repository) == (&image.registry, &image.repository))
}

fn is_kustomize_image(section: &Section) -> bool {
    let has_key = |key: &str| section.scalars.contains_key(key);
    let is_listed = matches!(section.path.0.as_slice(), [Step::Key(key), Step::Index(_)] if key == "images");
    has_key("newTag") || has_key("newName") || is_listed && has_key("digest") && !has_key("tag")
}

struct Finder<'v, 'i> {
    values: &'v Values<'v>,
    section: &'v Section<'v>,
    image: &'i Reference,
}

impl<'v> Finder<'v, '_> {
    fn kustomize_place(&self) -> Option<Place<'v>> {
        let key = ["newName", "name"].into_iter().find(|key| !self.section.text(key).is_empty())?;
        if !is_same_repository(self.section.text(key), self.image) {
            return None;
        }
        Some(Place::split(self.values, self.section, Some(key), "newTag"))
    }

    /// Returns the place of a component that has its own tag, and takes its name from `global.image`.
    fn global_override(&self) -> Option<Place<'v>> {
        let inherits_name = self.section.path.last_key() == Some("image")
            && self.section.scalars.get("repository").is_some_and(|name| name.text.is_empty())
            && self.section.text("name").is_empty()
            && !self.section.text("tag").is_empty();
        if !inherits_name {
            return None;
        }
        let global_path = Path::default().join_key("global").join_key("image");
        let global = Self { section: self.values.section(&global_path)?, ..*self };
        // Give up unless `global.image` names this image.
        global.place_at("repository")?;
        Some(Place::split(self.values, self.section, None, "tag"))
    }

    /// Returns the place of the image, if this key holds its name.
    fn place_at(&self, key: &str) -> Option<Place<'v>> {
        let Self { values, section, image } = *self;
        let scalar = section.scalars.get(key)?;

        // A Kustomize image may start with the name that it replaces: `api=registry.lan/shop/api:1.4`.
        let (name, tag, digest) = Reference::split(scalar.text.rsplit('=').next()?);
        let has_version = tag.is_some() || digest.is_some();

        // ingress-nginx runs another image with `chroot: true`.
        let name = format!("{name}{}", if section.text("chroot") == "true" { "-chroot" } else { "" });
        if name.rsplit('/').next() != image.repository.rsplit('/').next() {
            return None;
        }

        let is_listed = section.is_list && section.path.last_key() == Some("images");
        // Under a key whose name does not tell its role, the form or the position of the text must show an image.
        let (role, family) = match key::classify(key) {
            Some((role @ (Role::Repository | Role::Name | Role::Image), family)) => (role, family),
            _ if scalar.origin == Origin::Parameter && (has_version || name.contains('/'))
                || is_listed
                || has_version && section.is_about_images() =>
            {
                (Role::Image, String::new())
            }
            _ => return None,
        };

        // Beside `image`, `name` is the container's.
        let is_other_name = role == Role::Name && self.sibling_text(&[Role::Image], &family).is_some();
        let is_whole_reference = has_version && is_same_repository(&name, image);
        if is_other_name || !is_whole_reference && !self.is_full_name(&name, role, &family) {
            return None;
        }

        // A plain `name` is that of an image only in a section about images.
        let names_image = role != Role::Name || key != "name" || section.is_about_images();
        let version_key = || if names_image { self.sibling(Role::Version, &family) } else { None };
        let combined = || Place::combined(values, section, key);
        let split = |tag_key: &str| Place::split(values, section, Some(key), tag_key);

        // A name that includes its version does not use a sibling tag.
        if has_version {
            return (names_image || scalar.origin == Origin::Parameter).then(combined);
        }
        if let Some(tag_key) = self.sibling(Role::Tag, &family).or_else(version_key) {
            return Some(split(tag_key));
        }

        let has_digest_key = self.sibling(Role::Digest, &family).is_some();
        if role == Role::Image && !has_digest_key && (is_listed || !section.is_about_images()) {
            return Some(combined());
        }
        if family.is_empty() && (names_image || has_digest_key) { Some(split("tag")) } else { None }
    }

    /// Returns the key of this role for the same image. `imageTag` is preferred to `tag`.
    fn sibling(&self, role: Role, family: &str) -> Option<&'v str> {
        let is_sibling =
            |key: &&String| key::classify(key).is_some_and(|own| own.0 == role && own.1 == family);
        self.section.scalars.keys().filter(is_sibling).max_by_key(|key| key.len()).map(String::as_str)
    }

    fn sibling_text(&self, roles: &[Role], family: &str) -> Option<&'v str> {
        let keys = roles.iter().filter_map(|role| self.sibling(*role, family));
        keys.map(|key| self.section.text(key)).find(|text| !text.is_empty())
    }

    /// Whether the name, with a registry and a namespace from the keys around it, is the image's.
    fn is_full_name(&self, name: &str, role: Role, family: &str) -> bool {
        let own_registry = self.sibling_text(&[Role::Registry], family);
        let own_repository = self
            .sibling_text(&[Role::Repository], family)
            .filter(|text| role != Role::Repository && !text.contains("://"));
        let inherited = self.inherited_prefixes();

        // Only a global registry overrides the image's own.
        let registries = inherited.iter().filter(|(_, is_global)| *is_global || own_registry.is_none());
        let registries = registries.map(|(prefix, _)| *prefix).chain([own_registry.unwrap_or_default()]);
        let mut namespaces = Vec::from_iter(own_repository.or(self.sibling_text(&[Role::Namespace], family)));
        if own_repository.is_none() {
            namespaces.extend(inherited.iter().map(|(prefix, _)| *prefix));
        }
        if own_repository.is_none() || name.contains('/') {
            namespaces.push("");
        }

        registries
            .flat_map(|registry| namespaces.iter().map(move |namespace| [registry, *namespace, name]))
            .any(|parts| {
                let parts = parts.iter().map(|part| part.trim_matches('/')).filter(|part| !part.is_empty());
                is_same_repository(&parts.collect::<Vec<_>>().join("/"), self.image)
            })
    }

    /// Returns the registries and namespaces that enclosing mappings set, each with whether it is in `global`.
    fn inherited_prefixes(&self) -> Vec<(&'v str, bool)> {
        let mut prefixes = Vec::new();
        for ancestor in std::iter::successors(Some(self.section.path.clone()), Path::parent) {
            for keys in
                [&[][..], &["image"], &["images"], &["global"], &["global", "image"], &["global", "images"]]
            {
                let path = keys.iter().fold(ancestor.clone(), |path, key| path.join_key(key));
                let Some(section) = self.values.section(&path).filter(|_| path != self.section.path) else {
                    continue;
                };
                let scalars = section.scalars.iter().filter(|(key, scalar)| {
                    let is_for_images =
                        section.is_about_images() || key.to_ascii_lowercase().contains("image");
                    !scalar.text.is_empty()
                        && match key::role(key) {
                            Some(Role::Registry | Role::Repository) => true,
                            Some(Role::Namespace) => is_for_images,
                            _ => false,
                        }
                });
                prefixes.extend(scalars.map(|(_, scalar)| (scalar.text, keys.first() == Some(&"global"))));
            }
        }

        prefixes.truncate(MAX_INHERITED_PREFIXES);
        prefixes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::Documents;

    /// Returns the paths of the values that hold the tag of `r.lan/shop/api`.
    fn find(text: &str) -> String {
        let documents = Documents::parse(text).unwrap();
        let trees = Values::from_document(0, documents.roots().next().unwrap(), None);
        let image = "r.lan/shop/api:2".parse().unwrap();
        let places = trees.iter().flat_map(|values| find_places(values, &image)).filter(Place::is_in_file);
        places.map(|place| place.path().to_string()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn an_image_is_found_however_its_name_is_split() {
        for (text, paths) in [
            ("a: {image: {registry: r.lan, repository: shop/api, tag: 1}}", "a.image.tag"),
            ("image: {repo: r.lan/shop/api, version: 1}", "image.version"),
            ("image: {name: r.lan/shop/api, tag: 1}", "image.tag"),
            ("{image: r.lan/shop/api, imageTag: 1, tag: logs}", "imageTag"),
            ("{hub: r.lan/shop, image: api, tag: 1}", "tag"),
            ("{job_image: r.lan/shop/api, job_image_tag: 1, tag: 3}", "job_image_tag"),
            ("image: {registry: r.lan, repository: shop, name: api, tag: 1}", "image.tag"),
            ("{global: {imageRegistry: r.lan}, a: {registry: x.lan, repository: shop/api, tag: 1}}", "a.tag"),
            ("{global: {image: {registry: r.lan}}, image: {image: shop/api, tag: 1}}", "image.tag"),
            (
                "{imageRegistry: r.lan, imageNamespace: shop, a: {image: {name: api, repository: ''}}}",
                "a.image.tag",
            ),
            ("image: {baseRepo: r.lan, a: {repository: /shop/api, tag: 1}}", "image.a.tag"),
            (
                "{global: {image: {repository: r.lan/shop/api, tag: 1}}, a: {image: {repository: '', tag: 1}}}",
                "global.image.tag a.image.tag",
            ),
        ] {
            assert_eq!(find(text), paths, "{text}");
        }
    }

    #[test]
    fn a_whole_reference_is_found_under_keys_for_images() {
        for (text, paths) in [
            ("c: [{name: api, image: r.lan/shop/api}]", "c[0].image"),
            ("a: {registry: x.lan, image: 'r.lan/shop/api:1', tag: of-something-else}", "a.image"),
            ("{initImage: 'r.lan/shop/api:1', images: {job: 'r.lan/shop/api:1'}}", "initImage images.job"),
            ("kustomize: {images: ['y:1', 'a=r.lan/shop/api:1']}", "kustomize.images[1]"),
            ("images: [{name: x, newName: r.lan/shop/api, newTag: 1}]", "images[0].newTag"),
        ] {
            assert_eq!(find(text), paths, "{text}");
        }
    }

    #[test]
    fn similar_names_and_other_values_are_not_found() {
        for text in [
            "image: {repository: r.lan/shop/api2, tag: 1}",
            "image: {registry: other.lan, repository: shop/api, tag: 1}",
            "{registry: r.lan, image: {registry: other.lan, repository: shop/api, tag: 1}}",
            "image: {repository: r.lan/shop/api, chroot: true, tag: 1}",
            "{hub: r.lan/shop, a: {name: api, version: 1}, b: {name: api, image: web, tag: 1}}",
            "note: 'r.lan/shop/api:1'",
            "images: [{name: r.lan/shop/api, newName: other, newTag: 1}]",
            "a: &a {<<: *a, tag: 1}",
        ] {
            assert_eq!(find(text), "", "{text}");
        }
    }

    #[test]
    fn a_name_may_come_from_a_merge_key_or_an_alias() {
        let text = "a: &a {repository: &r r.lan/shop/api, tag: 1}\nb: {<<: *a, tag: 1}\nc: {<<: [*a], tag: 1}\nd: {<<: *a}\ne: {repository: *r, tag: 1}";
        assert_eq!(find(text), "a.tag b.tag c.tag e.tag");
    }

    #[test]
    fn a_parameter_overrides_the_values_of_its_source() {
        let values = "valuesObject: {a: {repository: r.lan/shop/api, tag: 1}}";
        for (helm, paths) in [
            (
                "parameters: [{name: a.name, value: r.lan/shop/api}, {name: a.tag, value: 1}]".to_owned(),
                "helm.parameters[name=a.tag].value",
            ),
            (
                "parameters: [{name: b, value: 'r.lan/shop/api:1'}]".to_owned(),
                "helm.parameters[name=b].value",
            ),
            (values.to_owned(), "helm.valuesObject.a.tag"),
            (
                format!("{values}, parameters: [{{name: a.tag, value: 1}}]"),
                "helm.parameters[name=a.tag].value",
            ),
        ] {
            assert_eq!(find(&format!("helm: {{{helm}}}")), paths, "{helm}");
        }
    }
}
