//! Applies the requested edits to all files in memory. Nothing is written here, so a failed edit changes no file.

use cli::{Context, Error};
use oci::Reference;
use yaml_edit::Stream;

use crate::chart::{self, Bump};
use crate::edit::{self, Assignment, Editor, MatchedEdits, ValueEdits};
use crate::file::{EditedFile, SourceFile, split_bom};
use crate::path::{LookupError, Path, Step};
use crate::{image, pending, readers};

/// The requested edits of `Chart.yaml`.
#[derive(Clone, Copy)]
pub(crate) struct ChartEdits<'a> {
    pub(crate) app_version: Option<&'a str>,
    pub(crate) bump: Option<Bump>,
}

/// Edits the values files and then the charts, and returns them with the charts first.
pub(crate) fn edit_files(
    files: &[SourceFile],
    value_edits: &ValueEdits,
    chart_edits: ChartEdits,
) -> cli::Result<Vec<EditedFile>> {
    value_edits.assignments.iter().try_for_each(|assignment| assignment.check(None))?;
    let mut matched_edits = MatchedEdits::new(value_edits);
    let (mut edited_files, mut charts) = (Vec::new(), Vec::new());
    for file in files {
        let stream = parse_yaml(file)?;
        if stream.documents.first().is_some_and(|document| chart::is_chart(&document.root)) {
            charts.push(file);
            continue;
        }
        let mut editor = Editor::new(&file.name, &stream);
        editor.apply(value_edits, &mut matched_edits)?;
        edited_files.push(EditedFile::new(file, editor, false)?);
    }
    resolve_unmatched(files, value_edits, &matched_edits, &mut edited_files)?;
    edit_charts(&charts, chart_edits, &mut edited_files)?;
    for file in edited_files.iter().filter(|file| file.is_changed()) {
        readers::check(&file.name, split_bom(&file.original_text).1, file.body())?;
    }
    edited_files.sort_by_key(|file| !file.is_chart);
    Ok(edited_files)
}

fn parse_yaml(file: &SourceFile) -> cli::Result<Stream<'_>> {
    Stream::parse(split_bom(&file.text).1).context(format!("reading {}", file.name))
}

/// Sets each chart's `appVersion`, and bumps its `version` if anything changes or an earlier bump is still due.
fn edit_charts(charts: &[&SourceFile], edits: ChartEdits, edited: &mut Vec<EditedFile>) -> cli::Result<()> {
    if charts.is_empty() && (edits.bump.is_some() || edits.app_version.is_some()) {
        let reason = "--bump and --app-version need the chart's Chart.yaml among the files";
        return Err(Error::invalid("reading arguments", reason));
    }
    let has_changed_values = edited.iter().any(EditedFile::is_changed);
    for file in charts {
        let stream = parse_yaml(file)?;
        let Some(document) = stream.documents.first() else { continue };
        let old_app_version = document.root.get("appVersion").and_then(yaml_edit::Node::text);
        let has_new_app_version = edits.app_version.is_some_and(|version| old_app_version != Some(version));
        let mut editor = Editor::new(&file.name, &stream);
        let bump = edits.bump.filter(|_| {
            has_changed_values || has_new_app_version || pending::has_pending_bump(&file.name, &file.text)
        });
        chart::edit(&mut editor, &document.root, edits.app_version, bump)?;
        edited.push(EditedFile::new(file, editor, true)?);
    }
    Ok(())
}

/// Handles the edits that matched in no file. With `--create`, a missing key is added to the first values file.
/// Every other unmatched edit is an error.
fn resolve_unmatched(
    files: &[SourceFile],
    edits: &ValueEdits,
    matched: &MatchedEdits,
    edited: &mut [EditedFile],
) -> cli::Result<()> {
    let names: Vec<_> = files.iter().map(|file| file.name.as_str()).collect();
    let context = format!("looking in {}", names.join(", "));
    let first_unmatched = |list: &[bool]| list.iter().position(|is_matched| !is_matched);
    if let Some(index) = first_unmatched(&matched.images) {
        let image = &edits.images[index];
        if let Some(path) = edited.iter().find_map(|file| find_untagged(file, image)) {
            let reason = format!("{path} has {} without a tag", edit::image_name(image));
            let tag = path.join(Step::Key("tag".to_owned()));
            return Err(Error::invalid(context, reason)
                .hint(format!("--create --set {tag}={}", image.digest_or_tag())));
        }
        let reason = format!("no value has the image {}", edit::image_name(image));
        return Err(Error::invalid(context, reason)
            .hint("give its place with --set image.tag=…; add --create if the key is new"));
    }
    if let Some(index) = first_unmatched(&matched.policies) {
        let reason = format!("no comment marks a value for the policy {}", edits.policies[index].0);
        return Err(Error::invalid(context, reason));
    }
    let unmatched_assignments =
        matched.assignments.iter().zip(&edits.assignments).filter(|(is_matched, _)| !**is_matched);
    for (_, Assignment { path, new_value, .. }) in unmatched_assignments {
        let Some(file) = edited.first_mut() else {
            return Err(Error::invalid(context, format!("no file has values for {path}")));
        };
        let stream = Stream::parse(file.body()).context(&context)?;
        if !edits.create_missing {
            let existing_keys = match stream.documents.first().map(|document| path.find(&document.root)) {
                Some(Err(LookupError::Missing(_, node))) => edit::describe_content(node),
                _ => "the file is empty".to_owned(),
            };
            let reason = format!("no key {path}; {existing_keys}");
            return Err(Error::invalid(context, reason).hint("add a missing key with --create"));
        }
        let mut editor = Editor::new(&file.name, &stream);
        editor.create(path, new_value)?;
        let (edited_body, values) = editor.finish()?;
        file.edited_text = format!("{}{edited_body}", split_bom(&file.original_text).0);
        file.changed_values.extend(values);
    }
    Ok(())
}

/// Returns the path at which the file names the image without a tag.
fn find_untagged(file: &EditedFile, image: &Reference) -> Option<Path> {
    let stream = Stream::parse(file.body()).ok()?;
    stream.documents.iter().find_map(|document| image::find_untagged(&document.root, image))
}
