//! The events of a YAML text, which is rewritten as strict YAML 1.2 if necessary.

use saphyr_parser::{Event, Marker, Parser, ScanError, Span, StrInput};

use crate::syntax::normalized::Normalized;

/// The events of a YAML stream. They end after the first error.
pub(crate) struct Events<'t> {
    parser: Option<Parser<'t, StrInput<'t>>>,
    normalized: Option<&'t Normalized>,
}

impl<'t> Events<'t> {
    fn new(text: &'t str, normalized: Option<&'t Normalized>) -> Self {
        Self { parser: Some(Parser::new_from_str(text)), normalized }
    }

    fn original_position(&self, marker: Marker) -> Marker {
        self.normalized.map_or(marker, |normalized| normalized.original_position(marker))
    }
}

impl<'t> Iterator for Events<'t> {
    type Item = Result<(Event<'t>, Span), ScanError>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(match self.parser.as_mut()?.next_event()? {
            Ok((event, span)) => {
                Ok((event, Span::new(self.original_position(span.start), self.original_position(span.end))))
            }
            Err(error) => {
                self.parser = None;
                Err(ScanError::new_str(self.original_position(*error.marker()), error.info()))
            }
        })
    }
}

/// Builds a value from the events of a text. `build` runs a second time if the text is not strict YAML 1.2.
pub(crate) fn parse<T, E>(text: &str, build: impl Fn(Events) -> Result<T, E>) -> Result<T, E> {
    build(Events::new(text, None)).or_else(|build_error| {
        let first_error = |text| Events::new(text, None).find_map(Result::err);
        let Some(strict_error) = first_error(text) else { return Err(build_error) };
        let Some(normalized) = Normalized::new(text) else { return Err(build_error) };
        // After a bracket or quote that is not closed, the first line with too little indentation is the best
        // pointer to the mistake.
        if strict_error.info().contains("indentation") && first_error(&normalized.text).is_some() {
            return Err(build_error);
        }
        build(Events::new(&normalized.text, Some(&normalized)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn scalars(events: Events) -> Result<Vec<(String, Marker)>, ScanError> {
        let scalar = |(event, span): (Event, Span)| match event {
            Event::Scalar(text, ..) => Some((text.into_owned(), span.start)),
            _ => None,
        };
        events.filter_map(|event| event.map(scalar).transpose()).collect()
    }

    fn joined_scalars(text: &str) -> String {
        let found = parse(text, scalars).unwrap_or_else(|error| panic!("{text:?}: {error}"));
        found.into_iter().map(|(text, _)| text).collect::<Vec<_>>().join("|")
    }

    // The values are those that kubectl 1.32 reads.
    #[test]
    fn accepts_what_kubectl_accepts() {
        for (text, expected) in [
            ("x:\n  a: [\n  \"b\",\n  c\n]\n  d: 1\n", "x|a|b|c|d|1"),
            ("x:\r\n  a: {\r\nb: 1, # it's\r\nc: 2}\r\n", "x|a|b|1|c|2"),
            ("x:\n  - [a,\n  b\nc]\n", "x|a|b c"),
            ("x:\n  a: [\n\tb,\n\t\"c\"\n\t]\n", "x|a|b|c"),
            ("x:\n  a: \"b\nc\\\n\td\"\n", "x|a|b cd"),
            ("x:\n  a: 'b''\n\nc'\n", "x|a|b'\nc"),
            ("a: \"b\"#c\nd: [e]#f\ng: |#h\n i\n", "a|b|d|e|g|i\n"),
            ("a:\tb\n", "a|b"),
            ("x:\n  a:\n  |\n   b\n", "x|a|b\n"),
            ("a: [-f, -, -]\n", "a|-f|-|-"),
            ("a: \"b\\'c\"\n", "a|b'c"),
            ("a: &k 1\nb: {*k: 2}\n", "a|1|b|2"),
        ] {
            assert_eq!(joined_scalars(text), expected, "{text:?}");
        }
    }

    #[test]
    fn brackets_and_quotes_inside_scalars_stay_text() {
        let text = "- a: |\n    [ \"\n    b:\tc\n  d: e [\n    'f\n  g: >2\n     {\n    h\n  i: [\n]\n";
        assert_eq!(joined_scalars(text), "a|[ \"\nb:\tc\n|d|e [ 'f|g| {\nh\n|i");
    }

    #[test]
    fn decodes_surrogate_pairs_only_in_double_quotes() {
        assert_eq!(
            joined_scalars(r#"["\ud83d\uDE80", '\ud83d\ude80', "\\ud83d"]"#),
            r"🚀|\ud83d\ude80|\ud83d"
        );
        assert!(parse(r#""\ud83d""#, scalars).is_err() && parse(r#""\ude80\ud83d""#, scalars).is_err());
    }

    #[test]
    fn positions_refer_to_the_original_text() {
        let found = parse("é:\n  a: [\n\"\\ud83d\\ude80\", b,\n c]\nd: e\n", scalars).unwrap();
        let positions: Vec<_> = found.iter().map(|(_, at)| (at.index(), at.line(), at.col())).collect();
        assert_eq!(positions[2..], [(10, 3, 0), (26, 3, 16), (30, 4, 1), (33, 5, 0), (36, 5, 3)]);
    }

    #[test]
    fn an_unclosed_bracket_is_reported_at_the_next_key() {
        let error = parse("x:\n  a: [\"b\"\nc: 1\nd: 2\ne: 3\n", scalars).unwrap_err();
        assert_eq!(error.marker().line(), 3);
    }

    proptest! {
        #[test]
        fn normalizing_keeps_the_scalars_of_valid_yaml(
            text in "(( {0,4}(- )?[a-cé]: ?(\\[|\\{a: |\"|'|\\|\n|>-\n|&x )?)?[ a#,]{0,4}[\\]}\"']?\n){1,6}"
        ) {
            let texts = |events| scalars(events).map(|found| found.into_iter().map(|(text, _)| text).collect::<Vec<_>>());
            let normalized = Normalized::new(&text);
            if let (Ok(expected), Some(normalized)) = (texts(Events::new(&text, None)), &normalized) {
                prop_assert_eq!(texts(Events::new(&normalized.text, None)), Ok(expected));
            }
        }

        #[test]
        fn positions_stay_inside_arbitrary_text(text in "[-a:#&*!|>\\[\\]{},'\"\\\\é \t\r\n]{0,40}") {
            for (_, start) in parse(&text, scalars).unwrap_or_default() {
                prop_assert!(start.index() <= text.len());
            }
        }
    }
}
