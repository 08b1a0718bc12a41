//! Applies the requested edits to all files in memory. Nothing is written here, so a failed edit changes no file.

use std::cmp::Reverse;
use std::collections::HashSet;

use cli::Error;
use oci::Reference;

use crate::assign::{Assignment, SetOptions};
use crate::chart::{self, ChartEdits};
use crate::file::{EditedFile, split_bom};
use crate::helm::{Helm, Overrides};
use crate::image::{self, ImageRequest, Outcome};
use crate::key::{self, Role};
use crate::path::Path;
use crate::place::{DIGEST_DIGITS, Place};
use crate::policy::Policy;
use crate::readers;
use crate::rendering::image_name;
use crate::suggest;
use crate::values::Values;

pub(crate) struct ValueEdits {
    pub(crate) assignments: Vec<Assignment>,
    pub(crate) images: Vec<Reference>,
    pub(crate) policies: Vec<Policy>,
    /// Whether to change every occurrence of an image, instead of requiring exactly one.
    pub(crate) all_occurrences: bool,
    pub(crate) create_missing: bool,
}

/// Edits the values and then the charts' versions, and moves the charts to the front.
pub(crate) fn edit_files(
    files: &mut [EditedFile],
    edits: &ValueEdits,
    chart_edits: ChartEdits,
    helm: &Helm,
) -> cli::Result<()> {
    for assignment in &edits.assignments {
        assignment.check(None)?;
    }

    let names: Vec<_> = files.iter().map(|file| file.name.as_str()).collect();
    let planner = Planner { context: format!("looking in {}", names.join(", ")), edits, chart_edits, helm };
    let sets_chart_version = planner.set_values(files)?;
    edits.assignments.iter().for_each(Assignment::warn_if_empty);
    for assignment in &edits.assignments {
        planner.quote_long_number(files, assignment)?;
    }
    for policy in &edits.policies {
        planner.set_policy(files, policy)?;
    }

    for image in &edits.images {
        planner.set_image(files, image)?;
    }

    chart::edit_charts(files, chart_edits, sets_chart_version)?;
    for file in files.iter().filter(|file| file.is_changed()) {
        file.check_conflicts()?;
        readers::check(&file.name, split_bom(&file.original_text).1, file.body())?;
        chart::warn_about_lock(file);
        if edits.images.is_empty() {
            warn_about_pins(file)?;
        }
    }

    files.sort_by_key(|file| !file.is_chart);
    Ok(())
}

struct Planner<'a> {
    /// The context of errors that concern all files.
    context: String,
    edits: &'a ValueEdits,
    chart_edits: ChartEdits<'a>,
    helm: &'a Helm,
}

impl Planner<'_> {
    /// Applies the assignments, and returns whether one of them gives a chart's own version.
    fn set_values(&self, files: &mut [EditedFile]) -> cli::Result<bool> {
        let options = SetOptions { all_sources: self.edits.all_occurrences, as_string: false };
        let mut is_matched = vec![false; self.edits.assignments.len()];
        for file in files.iter_mut().filter(|file| !file.is_chart) {
            let name = file.name.clone();
            file.is_matched = file.edit(|editor, documents| {
                for line in &documents.unread_lines {
                    let message = format!("{name}: line {line}: the inline values are not read");
                    cli::warn_with_hint(message, "write them as YAML in a literal block: `values: |`");
                }
                let mut has_match = false;
                for (assignment, is_matched) in self.edits.assignments.iter().zip(&mut is_matched) {
                    if assignment.apply(editor, documents, options)? {
                        *is_matched = true;
                        has_match = true;
                    }
                }
                Ok(has_match)
            })?;
        }

        // An assignment that no values file has is tried in the charts. If they lack it too, it is created or fails.
        let first_values_file = files.iter().position(|file| !file.is_chart);
        let mut sets_chart_version = false;
        for (assignment, _) in
            self.edits.assignments.iter().zip(is_matched).filter(|(_, is_matched)| !is_matched)
        {
            // `name` and `version` are also common keys of values.
            let is_for_charts = !self.edits.create_missing
                || first_values_file.is_none()
                || assignment.path.starts_with_any(&["dependencies"]);
            let mut is_matched = false;
            for chart in files.iter_mut().filter(|file| file.is_chart && is_for_charts) {
                if chart.edit(|editor, documents| assignment.apply(editor, documents, options))? {
                    chart.is_matched = true;
                    is_matched = true;
                }
            }

            let file = &mut files[first_values_file.unwrap_or(0)];
            if is_matched {
                sets_chart_version |= assignment.path.starts_with_any(&["version"]);
            } else if self.edits.create_missing {
                assignment.create(file)?;
            } else {
                let reason = format!("no key {}; {}", assignment.path, assignment.describe_missing(file)?);
                let similar_keys = suggest::similar_keys(files, &assignment.path)?;
                let hint = if similar_keys.is_empty() {
                    "if the chart reads this key, add it with --create".to_owned()
                } else {
                    format!("did you mean {}?", similar_keys.join(" or "))
                };
                return Err(Error::invalid(&self.context, reason).hint(hint));
            }
        }

        Ok(sets_chart_version)
    }

    /// Quotes a long number in the files whose chart would print it with an exponent.
    fn quote_long_number(&self, files: &mut [EditedFile], assignment: &Assignment) -> cli::Result<()> {
        let Some(exponent_form) = assignment.exponent_form() else { return Ok(()) };
        let overrides = self.overrides(files)?;
        let field = assignment.path.to_string();
        for file in
            files.iter_mut().filter(|file| file.changed_values.iter().any(|value| value.field == field))
        {
            let rendering =
                self.helm.find_chart(file, &overrides).and_then(|chart| chart.render(file, None).ok());
            if rendering.is_some_and(|rendering| rendering.text.contains(&exponent_form)) {
                let record_count = file.changed_values.len();
                let options = SetOptions { all_sources: true, as_string: true };
                file.edit(|editor, documents| assignment.apply(editor, documents, options))?;
                // The first edit has already recorded the new value.
                file.changed_values.truncate(record_count);
            }
        }

        Ok(())
    }

    fn set_policy(&self, files: &mut [EditedFile], policy: &Policy) -> cli::Result<()> {
        let mut is_matched = false;
        for file in files {
            if file.edit(|editor, _| policy.apply(editor))? {
                file.is_matched = true;
                is_matched = true;
            }
        }
        let reason = format!("no comment marks a value for the policy {}", policy.name);
        if is_matched { Ok(()) } else { Err(Error::invalid(&self.context, reason)) }
    }

    /// Sets the image in the files that have it, or else in those whose chart has it among its defaults.
    fn set_image(&self, files: &mut [EditedFile], image: &Reference) -> cli::Result<()> {
        // Defaults come before the files that override them: those of dependencies first.
        let mut order: Vec<_> = (0..files.len()).filter(|index| !files[*index].is_chart).collect();
        order.sort_by_key(|index| {
            let defaults_path = files[*index].path.as_ref().filter(|path| path.ends_with("values.yaml"));
            Reverse(defaults_path.map(|path| path.components().count()))
        });

        let mut overrides = self.overrides(files)?;
        let mut errors = Vec::new();
        for overrides_defaults in [false, true] {
            let request = ImageRequest {
                image,
                all_images: &self.edits.images,
                all_occurrences: self.edits.all_occurrences,
                create_missing: self.edits.create_missing,
                render_mode: self.helm.mode,
                overrides_defaults,
            };

            let mut is_matched = false;
            errors.clear();
            for index in &order {
                let file = &mut files[*index];
                match image::update(file, self.helm.find_chart(file, &overrides).as_ref(), request)? {
                    Outcome::Updated(edited) => {
                        overrides.extend(edited.path.clone().zip(Some(edited.edited_text.clone())));
                        *file = edited;
                        is_matched = true;
                    }
                    Outcome::NoKey(error) => errors.push(error),
                    Outcome::NotFound => {}
                }
            }

            if is_matched {
                errors.iter().for_each(image::warn);
                return Ok(());
            }
        }

        if let Some(error) = errors.into_iter().next() {
            return Err(error);
        }

        let similar_images = suggest::similar_images(files, image)?;
        let hint = if similar_images.is_empty() {
            let tag_keys = suggest::similar_keys(files, &Path::default().join_key("tag"))?;
            let known_keys =
                if tag_keys.is_empty() { String::new() } else { format!(": {}", tag_keys.join(", ")) };
            format!("check the name, or give the key of its tag with --set{known_keys}")
        } else {
            format!("give the full name, with its registry; there is {}", similar_images.join(", "))
        };
        Err(Error::invalid(&self.context, format!("no value has the image {}", image_name(image))).hint(hint))
    }

    /// Returns the files as a chart is to be rendered with them: as edited so far, and with the new `appVersion`.
    fn overrides(&self, files: &[EditedFile]) -> cli::Result<Overrides> {
        let mut overrides = Overrides::new();
        for mut file in files.iter().cloned() {
            if file.is_chart
                && let Some(version) = self.chart_edits.app_version
            {
                chart::set_app_version(&mut file, version)?;
            }
            overrides.extend(file.path.zip(Some(file.edited_text)));
        }
        Ok(overrides)
    }
}

/// Warns about each new tag that an unchanged digest overrides.
fn warn_about_pins(file: &EditedFile) -> cli::Result<()> {
    let changed_lines = |role: Role| -> HashSet<u32> {
        let values = file
            .changed_values
            .iter()
            .filter(|value| value.field.rsplit('.').next().and_then(key::role) == Some(role));
        values.map(|value| value.line).collect()
    };
    let tag_lines = changed_lines(Role::Tag);

    let has_digest = || {
        file.body().as_bytes().split(|byte| !byte.is_ascii_hexdigit()).any(|run| run.len() >= DIGEST_DIGITS)
    };
    if tag_lines.is_empty() || !changed_lines(Role::Digest).is_empty() || !has_digest() {
        return Ok(());
    }

    let documents = file.parse()?;
    for values in documents.roots().flat_map(|root| Values::from_document(0, root, None)) {
        for section in &values.sections {
            for (key, scalar) in section.scalars.iter().filter(|(key, _)| key::role(key) == Some(Role::Tag)) {
                let is_changed = scalar.node.as_ref().is_some_and(|(_, node)| tag_lines.contains(&node.line));
                if let Some(pin) = Place::split(&values, section, None, key).pin_path()
                    && is_changed
                {
                    let message =
                        format!("{}: {pin} pins the old image, so the new tag has no effect", file.name);
                    cli::warn_with_hint(
                        message,
                        format!("set it too, or clear it with --set-literal {pin}="),
                    );
                }
            }
        }
    }

    Ok(())
}
