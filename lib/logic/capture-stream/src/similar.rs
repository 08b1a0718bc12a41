//! Guesses what a name or a pattern that matches nothing was meant for.

use ndjson::is_similar_name;
use streaming_records::Relation;
use values::wildcard;

/// Removes the quotes of SQL.
pub(crate) fn unquote(entry: &str) -> String {
    entry.replace(['"', '`'], "")
}

/// Whether a pattern would match a relation in another case, or if wildcards also matched the default schema.
pub(crate) fn nearly_matches(pattern: &str, relation: &Relation) -> bool {
    let pattern = unquote(pattern).to_lowercase();
    let matches = |pattern: &str, name: &str| wildcard::matches(pattern, &name.to_lowercase());
    // `*.*` is the way to name all other schemas.
    let matches_with_schema = |(schema, name): (&str, &str)| {
        name != "*" && matches(schema, &relation.schema) && matches(name, &relation.local_name)
    };
    matches(&pattern, &relation.name) || pattern.split_once('.').is_some_and(matches_with_schema)
}

/// Returns the relations that an entry without a match may mean.
pub(crate) fn find_meant<'r>(entry: &str, relations: &'r [Relation]) -> Vec<&'r Relation> {
    // The wildcards of SQL, and the anchors and the repetition of a regular expression.
    let entry = unquote(entry).to_lowercase().replace('%', "*").replace("\\.", ".");
    let entry = entry.trim_matches([' ', '\'', '^', '$']);
    let mut names = entry.rsplit('.');
    let name = names.next().unwrap_or_default();
    let schema = names.next();
    let is_known_schema = relations.iter().any(|relation| Some(&*relation.schema) == schema);
    let is_in_schema = |relation: &Relation| match schema {
        None => true,
        Some(schema) if is_known_schema => relation.schema == schema,
        Some(schema) => name != "*" || is_similar_name(schema, &relation.schema),
    };

    let from_regex =
        entry.strip_suffix(".*").filter(|start| start.ends_with('_')).map(|start| format!("{start}*"));
    let is_known_start =
        relations.iter().any(|relation| first_word(&relation.local_name) == first_word(name));
    let is_meant = |relation: &&Relation| {
        let local_name = relation.local_name.to_lowercase();
        let is_name = wildcard::matches(name, &local_name)
            || !name.contains(['*', '?']) && is_similar_name(name.trim_matches(['[', ']']), &local_name)
            || !is_known_start && matches_but_for_a_typo(name, &local_name);
        is_name && is_in_schema(relation)
            || entry == relation.schema && relation.name != relation.local_name
            || from_regex.as_ref().is_some_and(|pattern| wildcard::matches(pattern, &local_name))
    };
    relations.iter().filter(is_meant).collect()
}

fn first_word(name: &str) -> &str {
    name.split(['_', '*', '?', '[']).next().unwrap_or_default()
}

/// Whether a pattern would match if its first word were spelled as in the name.
fn matches_but_for_a_typo(pattern: &str, name: &str) -> bool {
    let [pattern_word, word] = [pattern, name].map(first_word);
    is_similar_name(pattern_word, word)
        && wildcard::matches(&pattern[pattern_word.len()..], &name[word.len()..])
}
