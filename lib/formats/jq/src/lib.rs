//! Sandboxed evaluation of jq expressions on a single JSON value.
//!
//! [`Filter::parse`] compiles an expression. [`Filter::apply`] runs it on a JSON text and returns at most one
//! result. The language is jaq's dialect of jq, without access to files, modules, the environment, the clock,
//! the local time zone or further input.
//!
//! Evaluation always terminates. For each input, an expression is limited to [`MAX_STEPS`] steps, values of
//! [`MAX_VALUE_BYTES`] and integers of [`MAX_INTEGER_BITS`]. Recursion that exceeds its stack budget is also
//! an error. Every call of a definition, pipe stage, fold iteration and arithmetic result counts as a step;
//! the `instrument` module inserts the checks into the expression.
//!
//! ```
//! let filter = jq::Filter::parse("select(.n > 1) | {n: (.n * 2)}").unwrap();
//! assert_eq!(filter.apply(br#"{"n":2}"#).unwrap().as_deref(), Some(br#"{"n":4}"#.as_slice()));
//! assert_eq!(filter.apply(br#"{"n":1}"#).unwrap(), None);
//! assert!(jq::Filter::parse("def f: f; f").unwrap().apply(b"1").unwrap_err().contains("steps"));
//! ```

mod builtins;
mod instrument;

use std::cell::Cell;
use std::io;

use jaq_core::data::{DataT, HasLut};
use jaq_core::load::parse::Def;
use jaq_core::load::{self, Arena, File, Loader};
use jaq_core::{Compiler, Ctx, Lut, Vars, unwrap_valr};
use jaq_json::{Val, read};

/// The maximum number of evaluation steps for one input value.
pub const MAX_STEPS: u32 = 100_000;

/// The maximum number of operators, brackets and keywords in an expression. Each may add a level of recursion to the
/// compiler and to the evaluation.
pub const MAX_OPERATORS: usize = 2000;

/// The maximum size of a string, an array or the output.
pub const MAX_VALUE_BYTES: usize = 16 << 20;

/// The maximum size of an integer.
pub const MAX_INTEGER_BITS: u64 = 1 << 16;

/// The maximum nesting depth of JSON input. jaq's parser recurses for each level and has no limit of its own.
const MAX_JSON_DEPTH: usize = 256;

/// The stack size that [`with_large_stack`] provides. Recursion may use only [`LARGE_RECURSION_BUDGET_BYTES`]
/// of it. The remainder is for dropping values, which can be nested as deeply as there are steps.
const LARGE_STACK_BYTES: usize = 256 << 20;
const LARGE_RECURSION_BUDGET_BYTES: usize = 96 << 20;
/// The stack budget outside [`with_large_stack`]. It fits an 8 MiB main thread and a 2 MiB test thread.
const DEFAULT_RECURSION_BUDGET_BYTES: usize = 1 << 20;

/// Runs `work` on a thread whose stack is large enough for any expression.
///
/// # Errors
/// Fails if the thread cannot be spawned.
pub fn with_large_stack<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        let builder = std::thread::Builder::new().stack_size(LARGE_STACK_BYTES);
        let thread = builder.spawn_scoped(scope, || {
            RECURSION_BUDGET.set(LARGE_RECURSION_BUDGET_BYTES);
            work()
        })?;
        // Propagate a panic of the thread to the caller.
        thread.join().or_else(|panic| std::panic::resume_unwind(panic))
    })
}

thread_local! {
    static RECURSION_BUDGET: Cell<usize> = const { Cell::new(DEFAULT_RECURSION_BUDGET_BYTES) };
}

/// A compiled jq expression.
pub struct Filter {
    expression: String,
    filter: jaq_core::Filter<BoundedData>,
}

impl std::fmt::Debug for Filter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Filter").field(&self.expression).finish()
    }
}

/// The jaq data kind that pairs JSON values with the remaining resource budget.
struct BoundedData;

impl DataT for BoundedData {
    type V<'a> = Val;
    type Data<'a> = EvalState<'a>;
}

#[derive(Clone)]
struct EvalState<'a> {
    lut: &'a Lut<BoundedData>,
    steps_left: &'a Cell<u32>,
    /// The stack address at the start of evaluation, and the number of bytes by which the stack may grow.
    stack_base_and_budget: (usize, usize),
}

impl<'a> HasLut<'a, BoundedData> for EvalState<'a> {
    fn lut(&self) -> &'a Lut<BoundedData> {
        self.lut
    }
}

impl Filter {
    /// Parses and compiles an expression.
    ///
    /// # Errors
    /// Returns a message with the position of a syntax error, or with the undefined names.
    pub fn parse(text: &str) -> Result<Self, String> {
        if count_operators(text) > MAX_OPERATORS {
            return Err(format!(
                "it has more than {MAX_OPERATORS} operators; for a list of values, use `one_of` or `discard`"
            ));
        }
        with_large_stack(|| Self::compile(text)).map_err(|error| error.to_string())?
    }

    fn compile(text: &str) -> Result<Self, String> {
        let arena = Arena::default();
        // Load the expression on its own first, so that error positions refer to the user's text.
        Loader::new([])
            .load(&arena, File { code: text, path: () })
            .map_err(|errors| describe_syntax_error(errors, text))?;

        let native_names = builtins::native_filters().map(|(name, ..)| name).collect();
        let main_term = load::parse(text, |parser| parser.term()).ok_or("modules are not supported")?;
        let main_definition = Def { name: "__main", args: Vec::new(), body: main_term };
        let defs = builtins::definitions()
            .into_iter()
            .chain([main_definition])
            .map(|def| instrument::instrument_def(def, &native_names));
        let modules = Loader::new(defs).load(&arena, File { code: "__main", path: () });
        let modules = modules.map_err(|errors| describe_syntax_error(errors, text))?;
        let compile_result = Compiler::default().with_funs(builtins::native_filters()).compile(modules);
        let filter = compile_result.map_err(|errors| {
            let undefined_symbols = errors.into_iter().flat_map(|(_, errors)| errors);
            let undefined_names: Vec<_> =
                undefined_symbols.map(|(name, kind)| format!("{} {name}", kind.as_str())).collect();
            format!("no {}", undefined_names.join(", no "))
        })?;
        Ok(Self { expression: text.to_owned(), filter })
    }

    /// Applies the filter to a JSON text. Returns the result as JSON, or `None` if the filter produces no
    /// output.
    ///
    /// # Errors
    /// Fails if the expression raises an error, produces more than one value, or exceeds a resource limit.
    pub fn apply(&self, json: &[u8]) -> Result<Option<Vec<u8>>, String> {
        builtins::check_json_depth(json)?;
        let input_value = read::parse_single(json).map_err(|error| error.to_string())?;
        let steps_left = Cell::new(MAX_STEPS);
        let stack_base_and_budget = (builtins::stack_address(), RECURSION_BUDGET.get());
        let state = EvalState { lut: &self.filter.lut, steps_left: &steps_left, stack_base_and_budget };
        let mut outputs =
            self.filter.id.run((Ctx::<BoundedData>::new(state, Vars::new([])), input_value)).map(unwrap_valr);
        let first_output = match outputs.next() {
            None => return Ok(None),
            Some(result) => result.map_err(|error| builtins::format_error(&error))?,
        };

        match outputs.next() {
            None => builtins::to_json(&first_output).map(Some),
            Some(Err(error)) => Err(builtins::format_error(&error)),
            Some(Ok(_)) => Err("it returns more than one value".to_owned()),
        }
    }
}

/// Counts operators, opening brackets and keywords. Those in strings count too, since a string may hold expressions.
fn count_operators(text: &str) -> usize {
    const KEYWORDS: [&str; 10] =
        ["or", "and", "if", "elif", "try", "as", "def", "reduce", "foreach", "label"];
    let symbols = text.chars().filter(|c| "|,+-*/%([{?<>=".contains(*c));
    let keywords = text.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| KEYWORDS.contains(word));
    symbols.count() + keywords.count()
}

fn describe_syntax_error<P>(errors: load::Errors<&str, P>, text: &str) -> String {
    let describe_position = |token: &str| match load::span(text, token).start {
        _ if token.is_empty() => "at its end".to_owned(),
        start => format!("at character {}", text[..start].chars().count() + 1),
    };
    let mut errors = errors.into_iter().map(|(_, error)| error);

    match errors.next() {
        Some(load::Error::Lex(errors)) => match errors.first() {
            Some((expected, token)) => format!("expected {} {}", expected.as_str(), describe_position(token)),
            None => "it cannot be read".to_owned(),
        },
        Some(load::Error::Parse(errors)) => match errors.first() {
            Some((expected, token)) => format!("expected {} {}", expected.as_str(), describe_position(token)),
            None => "it cannot be read".to_owned(),
        },
        _ => "modules are not supported".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn apply(filter: &str, json: &str) -> Result<Option<String>, String> {
        let out = Filter::parse(filter)?.apply(json.as_bytes())?;
        Ok(out.map(|out| String::from_utf8(out).unwrap()))
    }

    fn output_of(filter: &str, json: &str) -> String {
        apply(filter, json)
            .unwrap_or_else(|error| panic!("{filter}: {error}"))
            .unwrap_or_else(|| "nothing".to_owned())
    }

    fn error_of(filter: &str, json: &str) -> String {
        apply(filter, json).unwrap_err()
    }

    #[test]
    fn preserves_the_digits_of_unmodified_numbers() {
        let row = r#"{"a":1.50,"b":123456789012345678901234567890,"c":"é\n"}"#;
        assert_eq!(output_of(".", row), row);
        assert_eq!(
            output_of("{b, a: .a, d: (.c | length)}", row),
            r#"{"b":123456789012345678901234567890,"a":1.50,"d":2}"#
        );
    }

    #[test]
    fn returns_at_most_one_value() {
        assert_eq!(output_of("select(.a > 1)", r#"{"a":1}"#), "nothing");
        assert_eq!(error_of(".a, .a", r#"{"a":1}"#), "it returns more than one value");
        assert_eq!(error_of(".a, error(\"x\")", r#"{"a":1}"#), "x");
        assert_eq!(output_of("first(.[])", "[1,2]"), "1");
    }

    #[test]
    fn supports_common_filters() {
        for (filter, json, expected) in [
            ("[limit(3; range(10))]", "null", "[0,1,2]"),
            ("[range(0; 10; 4)]", "null", "[0,4,8]"),
            ("to_entries | map(.value) | add", r#"{"a":1,"b":2}"#, "3"),
            ("with_entries(.value |= . * 2)", r#"{"a":1}"#, r#"{"a":2}"#),
            (".a *= 3 | .b += 1 | .c //= 9", r#"{"a":2,"b":1}"#, r#"{"a":6,"b":2,"c":9}"#),
            (r#"split(",") | join("-")"#, r#""a,b""#, r#""a-b""#),
            (r#"gsub("[0-9]+"; "_")"#, r#""a1b22""#, r#""a_b_""#),
            ("del(.a) | has(\"a\")", r#"{"a":1}"#, "false"),
            ("[paths]", r#"{"a":[1]}"#, r#"[["a"],["a",0]]"#),
            ("walk(if type == \"number\" then . + 1 else . end)", r#"{"a":[1]}"#, r#"{"a":[2]}"#),
            ("fromdateiso8601 | todateiso8601", r#""2026-01-02T03:04:05Z""#, r#""2026-01-02T03:04:05Z""#),
            ("tojson | fromjson", r#"{"a":[1,null]}"#, r#"{"a":[1,null]}"#),
            (r#""\(.a) and \(.b)""#, r#"{"a":"x","b":[1]}"#, r#""x and [1]""#),
            ("[.[] | tostring]", r#"[1,"a"]"#, r#"["1","a"]"#),
            ("\"ab\" * 2", "null", r#""abab""#),
            ("@base64", r#""hi""#, r#""aGk=""#),
            ("reduce .[] as $x (0; . + $x)", "[1,2,3]", "6"),
            ("[recurse(if . < 3 then . + 1 else empty end)]", "0", "[0,1,2,3]"),
            ("[.[] as [$a, $b] | $a * $b]", "[[2,3],[4,5]]", "[6,20]"),
            ("(.a, .b) = 1", "{}", r#"{"a":1,"b":1}"#),
            ("path(first(.a, .b))", "{}", r#"["a"]"#),
            ("try error(\"x\") catch .", "null", r#""x""#),
            ("def f($n): if $n > 0 then f($n - 1) else \"end\" end; f(1000)", "null", r#""end""#),
            ("getpath([\"a\",\"b\"])", r#"{"a":{"b":7}}"#, "7"),
            ("[splits(\", *\")]", r#""a, b""#, r#"["a","b"]"#),
            ("sort_by(.n) | map(.n)", r#"[{"n":2},{"n":1}]"#, "[1,2]"),
            ("unique | length", "[1,1,2]", "2"),
            (
                "label $out | foreach .[] as $x (0; . + $x; if . > 2 then ., break $out else empty end)",
                "[1,2,3]",
                "3",
            ),
            ("ascii_downcase | test(\"^[a-z]+$\")", r#""ABC""#, "true"),
            ("input_line", "null", "no"),
        ] {
            if expected == "no" {
                assert!(Filter::parse(filter).is_err());
            } else {
                assert_eq!(output_of(filter, json), expected, "{filter}");
            }
        }
    }

    #[test]
    fn rejects_filters_that_access_the_environment() {
        for filter in [
            "env",
            "$ENV",
            "input",
            "inputs",
            "input_filename",
            "now",
            "debug",
            "stderr",
            "halt",
            "halt_error",
            "localtime",
            "strflocaltime(\"%H\")",
            "$__prog_args",
            "$__loc__",
            "get_search_list",
            "input_line_number",
            "import \"a\" as a; .",
            "include \"a\"; .",
            "builtins",
            "repl",
            "load(\"a\")",
        ] {
            assert!(Filter::parse(filter).is_err(), "{filter}");
        }

        assert_eq!(Filter::parse("env").unwrap_err(), "no filter env");
    }

    #[test]
    fn aborts_non_terminating_expressions() {
        with_large_stack(|| {
            for filter in [
                "def f: f; f",
                "def f: 1 + f; f",
                "def f: f, f; [f]",
                "def f: try f catch f; f",
                "def f: (f?) // f; f",
                "[repeat(1)]",
                "last(repeat(1))",
                "until(false; .)",
                "[range(1e12)]",
                "last(range(0; 1; 0))",
                "[while(true; . + 1)]",
                "recurse(. + 1) | empty",
                "[limit(1e12; repeat(1))] | length",
                "first(range(1e12) | select(. < 0))",
                "[range(1000)] | [.[] + .[] + .[] + .[]] | length",
                "[range(1000)] | [{a: .[], b: .[], c: .[]}] | length",
                "[range(1000)] | [\"\\(.[])\\(.[])\\(.[])\"] | length",
                "[range(1000)] | [[.[], .[]] | .[] == (.[] , .[])] | length",
                "[range(1000)] | map(. as $x | [range(1000)] | map(select(. == $x))) | length",
                "reduce range(1e9) as $i (0; . + 1)",
                "any(range(1e12); false)",
                "isempty(range(1e12) | empty)",
                "[combinations(1e9)]",
                "reduce range(1e12) as $i (.; [.])",
                "def f(g): f(g | g); f(.)",
                "nth(1e12; repeat(1))",
                "skip(1e12; repeat(1))",
                "last(path(repeat(.)))",
                "repeat(.) = 1",
                "(1, repeat(1)) | empty",
                "foreach range(1e12) as $i (0; . + 1; empty)",
                "label $x | range(1e12) | if . < 0 then break $x else empty end",
                "\"a\" | splits(\"\") | last(repeat(.))",
            ] {
                let error = apply(filter, "1").err();
                let error = error.unwrap_or_else(|| panic!("{filter} ends"));
                assert!(error.contains("steps") || error.contains("deep"), "{filter}: {error}");
            }
        })
        .unwrap();
    }

    #[test]
    fn aborts_expressions_that_build_oversized_values() {
        with_large_stack(|| {
            for filter in [
                "\"x\" * 1e15",
                "\"x\" * 1000000000000",
                "1000000000 * \"xx\"",
                "reduce range(60) as $i (\"xx\"; . + .)",
                "reduce range(60) as $i (\"xx\"; \"\\(.)\\(.)\")",
                "reduce range(60) as $i ([1]; . + .) | length",
                "reduce range(60) as $i (10; . * .)",
                "reduce range(60) as $i (1; [., .])",
                "reduce range(60) as $i (1; [., .]) | tojson",
                "reduce range(60) as $i (1; [., .]) | \"\\(.)\"",
                "reduce range(60) as $i (1; [., .]) | .a",
                ".a = \"x\" * 99999999999 | .a *= 3",
                "{a: \"x\"} | .a *= 99999999999",
                "[limit(60; repeat(\"xxxxxxxxxxxxxxxxxxx\"))] | reduce range(30) as $i (.; [join(\"\"), join(\"\")])",
                "[] | .[1000000000] = 1",
                "{a: []} | .a[100000000000] = 1",
            ] {
                let error = apply(filter, "null").err();
                let error = error.unwrap_or_else(|| panic!("{filter} ends"));
                let expected_errors = ["than 16 MiB", "number too large", "cannot index", "out of bounds"];
                assert!(expected_errors.iter().any(|expected| error.contains(expected)), "{filter}: {error}");
                assert!(error.len() < 400, "{filter}");
            }
        })
        .unwrap();
    }

    #[test]
    fn rejects_deeply_nested_json() {
        with_large_stack(|| {
            let nested_arrays = |levels: usize| format!("{}{}", "[".repeat(levels), "]".repeat(levels));
            assert_eq!(output_of("length", &nested_arrays(MAX_JSON_DEPTH)), "1");
            assert_eq!(
                output_of("length", &format!("[{}0]", r#""\"[[", [{}], "#.repeat(MAX_JSON_DEPTH))),
                "513"
            );

            let too_deep_json = nested_arrays(1_000_000);
            for (filter, json) in [
                (".", too_deep_json.clone()),
                ("fromjson", format!("\"{too_deep_json}\"")),
                ("tonumber", format!("\"{too_deep_json}\"")),
                ("fromjson", format!("\"# \\\"\\n{too_deep_json}\"")),
            ] {
                assert_eq!(error_of(filter, &json), "nested more than 256 levels deep", "{filter}");
            }
        })
        .unwrap();
    }

    #[test]
    fn aborts_deep_recursion_on_the_default_stack() {
        assert!(error_of("def f: 1 + f; f", "null").contains("deep"));
    }

    #[test]
    fn reports_syntax_errors_and_undefined_names() {
        assert_eq!(Filter::parse(".a | ").unwrap_err(), "expected term at its end");
        assert_eq!(Filter::parse("if . then 1").unwrap_err(), "expected else or end at its end");
        assert!(Filter::parse(".a é )").unwrap_err().contains("at character 4"));
        assert_eq!(Filter::parse("foo(1)").unwrap_err(), "no filter foo");
        assert_eq!(Filter::parse("$x").unwrap_err(), "no variable $x");
        assert!(Filter::parse("").is_err());
    }

    #[test]
    fn expressions_up_to_the_limit_run_and_longer_ones_are_refused() {
        let shapes: [fn(usize) -> String; 5] = [
            |count| format!("true{}", " or true".repeat(count)),
            |count| format!("1{}", "+1".repeat(count)),
            |count| format!(".{}", "|.".repeat(count)),
            |count| format!("{}1{}", "(".repeat(count), ")".repeat(count)),
            |count| format!("{}1", "-".repeat(count)),
        ];
        for shape in shapes {
            let filter = Filter::parse(&shape(MAX_OPERATORS)).unwrap();
            assert!(with_large_stack(|| filter.apply(b"1")).unwrap().is_ok(), "{}", shape(1));
            assert!(Filter::parse(&shape(MAX_OPERATORS + 1)).unwrap_err().contains("more than 2000"));
        }
    }
}
