//! Finds the module stream of errata whose title does not name it, such as `ruby security update`.
//!
//! An erratum lists every package of its stream, and most keep their upstream version from one erratum to the
//! next.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use delivery_records::PackageType;

use crate::build_line::is_modular;
use crate::packed::{PackageView, PackedAdvisory};

/// A release, a package name and an upstream version.
type Component<'a> = (&'a str, &'a str, &'a str);

/// Returns the stream of each such erratum, by ID: the one whose errata have the most of its components, if no other
/// has as many and they are over half.
pub(crate) fn infer_streams<'a>(
    advisories: impl Iterator<Item = &'a PackedAdvisory>,
) -> HashMap<&'a str, String> {
    let mut unnamed: BTreeMap<&str, BTreeSet<Component<'_>>> = BTreeMap::new();
    let mut streams_by_component: HashMap<Component<'_>, BTreeSet<String>> = HashMap::new();
    for advisory in advisories.map(PackedAdvisory::view) {
        for (_, package) in
            advisory.packages_from(0).take_while(|(_, package)| package.kind == PackageType::Rpm)
        {
            let Some(component) = module_component(&package) else { continue };
            // A module and its `-devel` module count as one.
            let mut streams = package.entry.streams().map(|stream| stream.replace("-devel:", ":")).peekable();
            if streams.peek().is_some() {
                streams_by_component.entry(component).or_default().extend(streams);
            } else {
                unnamed.entry(advisory.ids[0]).or_default().insert(component);
            }
        }
    }

    let best_stream = |components: &BTreeSet<Component<'a>>| {
        let mut counts: BTreeMap<&String, usize> = BTreeMap::new();
        for stream in components.iter().filter_map(|component| streams_by_component.get(component)).flatten()
        {
            *counts.entry(stream).or_default() += 1;
        }
        let max_count = counts.values().copied().max().filter(|count| 2 * count > components.len())?;
        counts.retain(|_, count| *count == max_count);
        if counts.len() == 1 { counts.into_keys().next().cloned() } else { None }
    };
    unnamed.iter().filter_map(|(id, components)| Some((*id, best_stream(components)?))).collect()
}

/// Returns the component that a package's fix is a build of; `None` if it is not in a module.
pub(crate) fn module_component<'a>(package: &PackageView<'a>) -> Option<Component<'a>> {
    let fixed = package.entry.fixed_versions().find(|version| is_modular(version))?;
    Some((package.distro, package.name, fixed.split('-').next()?))
}
