//! Tests that parsing any input finishes and yields either a bounded tree or problems.

use proptest::prelude::*;
use yaml::{Field, MAX_DEPTH, Node, Problems, Value};

const EXAMPLE_DOCUMENT: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

/// Returns the number of values in a tree and its depth.
fn measure(node: &Node) -> (usize, usize) {
    let children: Vec<&Node> = match &node.value {
        Value::List(items) => items.iter().collect(),
        Value::Map(entries) => entries.iter().map(|entry| &entry.node).collect(),
        _ => return (1, 0),
    };
    let measures: Vec<_> = children.into_iter().map(measure).collect();
    (1 + measures.iter().map(|m| m.0).sum::<usize>(), 1 + measures.iter().map(|m| m.1).max().unwrap_or(0))
}

/// Parses `text`, calls every accessor on every value, and checks the limits and the reported problems.
fn check_invariants(text: &str) -> Result<(), TestCaseError> {
    match yaml::parse(text) {
        Ok(tree) => {
            let (values, depth) = measure(&tree);
            prop_assert!(values <= text.len() + 1, "{values} values of {} bytes", text.len());
            prop_assert!(depth <= MAX_DEPTH);
            let problems = Problems::default();
            read_recursively(&Field::root(&tree, &problems));
            for problem in problems.into_sorted() {
                check_position(&problem, text)?;
            }
        }
        Err(problems) => {
            prop_assert!(!problems.is_empty());
            for problem in problems {
                check_position(&problem, text)?;
            }
        }
    }

    Ok(())
}

fn read_recursively(field: &Field) {
    match field.value() {
        Value::List(_) => {
            field.list(|item| {
                read_recursively(item);
                Some(())
            });
        }
        Value::Map(_) => {
            for (_, child) in field.entries().into_iter().flatten() {
                read_recursively(&child);
            }
            if let Some(mut keys) = field.mapping() {
                keys.required("name", Field::text);
                keys.finish();
            }
        }
        _ => {
            field.text();
            field.integer::<u16>(1..=65535);
            field.boolean();
            field.one_of(&[("one", 1)]);
            field.parse::<std::net::IpAddr>();
        }
    }
}

/// Asserts that a problem's position lies within the text and that its path has no newline.
fn check_position(problem: &yaml::Problem, text: &str) -> Result<(), TestCaseError> {
    prop_assert!(problem.line >= 1 && problem.column >= 1);
    let lines = text.split(['\n', '\r']).count();
    prop_assert!(problem.line as usize <= lines + 1, "{problem} of {lines} lines");
    prop_assert!(!problem.path.contains('\n'));
    Ok(())
}

/// Generates the example document with some characters replaced, removed or duplicated.
fn mutated_document() -> impl Strategy<Value = String> {
    let edit = (
        0..EXAMPLE_DOCUMENT.len(),
        0..40_usize,
        ".{0,6}|[\\[\\]{}:,&*!|>'\"#%@`? \n\t-]{1,8}",
        any::<bool>(),
    );
    prop::collection::vec(edit, 1..6).prop_map(|edits| {
        let mut document_chars: Vec<char> = EXAMPLE_DOCUMENT.chars().collect();
        for (start, length, replacement, should_duplicate) in edits {
            let start = start.min(document_chars.len());
            let end = (start + length).min(document_chars.len());
            let removed_chars: Vec<char> = document_chars.splice(start..end, replacement.chars()).collect();
            if should_duplicate {
                document_chars.splice(start..start, removed_chars.into_iter().flat_map(|c| [c, c]));
            }
        }
        document_chars.into_iter().collect()
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn handles_arbitrary_bytes(bytes in prop::collection::vec(any::<u8>(), 0..600)) {
        check_invariants(&String::from_utf8_lossy(&bytes))?;
    }

    #[test]
    fn handles_yaml_like_text(text in "[a-c:,\\[\\]{}&*!|>'\"#%@? \n\t-]{0,200}") {
        check_invariants(&text)?;
    }

    #[test]
    fn handles_mutated_documents(text in mutated_document()) {
        check_invariants(&text)?;
    }
}

/// With quadratic time, this would not finish.
#[test]
fn parses_large_repetitive_documents() {
    let size = usize::try_from(yaml::MAX_BYTES / 4).unwrap();
    let cases = [
        "a: b\n",
        "- - - ",
        "{a: ",
        "[1,",
        "? ",
        "&a *a ",
        "'",
        "\"\\n",
        "a:\n  ",
        "|\n ",
        "# c\n",
        "!!x ",
        "%TAG ! a\n",
        "-\n",
        "k: [x]\n",
        "\t",
        "a b c ",
        "---\n",
        "*a\n",
        "\u{feff}",
    ];

    for fragment in cases {
        let large_document = fragment.repeat(size / fragment.len());
        let problems = yaml::parse(&large_document).err();
        assert!(problems.is_none_or(|problems| !problems.is_empty()), "{fragment:?} fails without a reason");
    }
}
