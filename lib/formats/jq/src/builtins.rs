//! The built-in filters: those of jaq that have no side effects, and replacements that enforce the resource
//! limits.

use std::fmt::{self, Write};
use std::io;

use jaq_core::load::parse::Def;
use jaq_core::native::{Fun, bome, run, v};
use jaq_core::{Error, ValR, load};
use jaq_json::write::{Pp, write};
use jaq_json::{Num, Val};

use crate::{BoundedData, EvalState, MAX_INTEGER_BITS, MAX_JSON_DEPTH, MAX_STEPS, MAX_VALUE_BYTES};

/// Filters that access the environment, the clock or I/O, and are therefore removed.
const FORBIDDEN_FILTERS: [&str; 14] = [
    "env",
    "now",
    "halt",
    "halt_error",
    "debug",
    "stderr",
    "debug_empty",
    "stderr_empty",
    "localtime",
    "strflocaltime",
    "input",
    "inputs",
    "input_filename",
    "input_line_number",
];

/// Replacement definitions. They precede jaq's definitions, so that those call them.
const OVERRIDE_DEFINITIONS: &str = "
def range($from; $to; $by): __range($from; $to; $by) | .;
def fromjson: __shallow | __fromjson;
";

/// Returns all built-in filters that are defined in jq.
pub(crate) fn definitions() -> Vec<Def<&'static str>> {
    let overrides = load::parse(OVERRIDE_DEFINITIONS, |parser| parser.defs()).unwrap_or_default();
    let jaq_definitions = jaq_core::defs().chain(jaq_std::defs()).chain(jaq_json::defs());
    overrides
        .into_iter()
        .chain(jaq_definitions.filter(|def| !FORBIDDEN_FILTERS.contains(&def.name)))
        .collect()
}

/// Returns all built-in filters that are implemented in Rust.
pub(crate) fn native_filters() -> impl Iterator<Item = Fun<BoundedData>> {
    let jaq_filters = jaq_core::funs().chain(jaq_std::funs()).chain(jaq_json::funs());
    let jaq_filters = jaq_filters.filter(|(name, ..)| !FORBIDDEN_FILTERS.contains(name) && *name != "tojson");
    let jaq_filters = jaq_filters.map(|(name, arguments, native)| match name {
        "range" => ("__range", arguments, native),
        "fromjson" => ("__fromjson", arguments, native),
        name => (name, arguments, native),
    });
    jaq_filters.chain(limit_filters())
}

/// Returns the filters that enforce the limits. In each, `cv` is jaq's pair of context and input value.
///
/// - `__step` counts a step, checks the size of its input, and returns true.
/// - `__times` multiplies its two arguments, unless that would repeat a string beyond the size limit.
/// - `__text` converts its input for string interpolation.
/// - `__shallow` passes on its input, unless that is a JSON text that is nested too deeply.
/// - `tojson` replaces jaq's, which has no size limit.
fn limit_filters() -> [Fun<BoundedData>; 5] {
    [
        run(("__step", v(0), |cv| bome(count_step(cv.0.data(), &cv.1).map(|()| Val::Bool(true))))),
        run(("__times", v(2), |mut cv| {
            let right = cv.0.pop_var();
            let left = cv.0.pop_var();
            bome(checked_multiply(left, right))
        })),
        run(("__text", v(0), |cv| {
            bome(match cv.1 {
                text @ Val::TStr(_) => Ok(text),
                other => to_json(&other).map(Val::utf8_str).map_err(Error::str),
            })
        })),
        run(("__shallow", v(0), |cv| {
            let depth_check = if let Val::TStr(text) = &cv.1 { check_json_depth(text) } else { Ok(()) };
            bome(depth_check.map(|()| cv.1).map_err(Error::str))
        })),
        run(("tojson", v(0), |cv| bome(to_json(&cv.1).map(Val::utf8_str).map_err(Error::str)))),
    ]
}

pub(crate) fn stack_address() -> usize {
    let marker = 0_u8;
    std::ptr::from_ref(&marker).addr()
}

/// Counts one step, and checks the stack budget and the size of the current value.
fn count_step(state: &EvalState, value: &Val) -> Result<(), jaq_json::Error> {
    let Some(steps_left) = state.steps_left.get().checked_sub(1) else {
        return Err(Error::str(format_args!("takes more than {MAX_STEPS} steps")));
    };
    state.steps_left.set(steps_left);
    let (stack_base, budget_bytes) = state.stack_base_and_budget;
    if stack_base.abs_diff(stack_address()) > budget_bytes {
        return Err(Error::str("is nested too deeply"));
    }
    check_size(value)
}

fn check_size(value: &Val) -> Result<(), jaq_json::Error> {
    let size_bytes = match value {
        Val::TStr(text) | Val::BStr(text) => text.len(),
        Val::Arr(items) => items.len() * size_of::<Val>(),
        Val::Num(Num::BigInt(number)) if number.bits() > MAX_INTEGER_BITS => {
            return Err(Error::str("a number too large"));
        }
        _ => 0,
    };
    if size_bytes > MAX_VALUE_BYTES { Err(Error::str("a value longer than 16 MiB")) } else { Ok(()) }
}

fn checked_multiply(left: Val, right: Val) -> ValR<Val> {
    let is_repetition_too_long = |text: &Val, times: &Val| {
        let (Val::TStr(text) | Val::BStr(text), Val::Num(times)) = (text, times) else { return false };
        let times = match times {
            Num::Int(times) => usize::try_from(*times).unwrap_or_default(),
            _ => usize::MAX,
        };
        text.len().saturating_mul(times) > MAX_VALUE_BYTES
    };
    if is_repetition_too_long(&left, &right) || is_repetition_too_long(&right, &left) {
        return Err(Error::str("a value longer than 16 MiB"));
    }

    left * right
}

/// Checks that a JSON text is within the nesting limit. Skips strings and `#` comments, as jaq's parser does.
pub(crate) fn check_json_depth(json: &[u8]) -> Result<(), String> {
    let mut depth = 0_usize;
    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => {
                while let Some(byte) = bytes.next().filter(|byte| **byte != b'"') {
                    if *byte == b'\\' {
                        bytes.next();
                    }
                }
            }
            b'#' => {
                bytes.find(|byte| **byte == b'\n');
            }
            b'[' | b'{' if depth == MAX_JSON_DEPTH => {
                return Err(format!("nested more than {MAX_JSON_DEPTH} levels deep"));
            }
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }

    Ok(())
}

/// Serializes a value as JSON. Fails if the output exceeds the size limit.
pub(crate) fn to_json(value: &Val) -> Result<Vec<u8>, String> {
    let mut buffer = LimitedBuffer(Vec::new(), MAX_VALUE_BYTES);
    match write(&mut buffer, &Pp::default(), 0, value) {
        Ok(()) => Ok(buffer.0),
        Err(_) => Err("a value longer than 16 MiB".to_owned()),
    }
}

/// Formats an error, truncated because it may contain a value of any size.
pub(crate) fn format_error(error: &jaq_json::Error) -> String {
    let mut buffer = LimitedBuffer(Vec::new(), 200);
    // The message of `error("…")` is reported without quotes.
    if let Some(text) = user_message(error) {
        return text;
    }

    let is_complete = write!(buffer, "{error}").is_ok();
    let mut message = String::from_utf8_lossy(&buffer.0).into_owned();
    if !is_complete {
        message.push('…');
    }
    message
}

fn user_message(error: &jaq_json::Error) -> Option<String> {
    // Only a string raised by `error` starts with a quote; jaq's own errors start with a word.
    let mut first_byte = LimitedBuffer(Vec::new(), 1);
    let _ = write!(first_byte, "{error}");
    match (first_byte.0.as_slice(), error.clone()) {
        (b"\"", error) => match error.into_val() {
            Val::TStr(text) => Some(String::from_utf8_lossy(&text).chars().take(200).collect()),
            _ => None,
        },
        _ => None,
    }
}

/// A buffer with a maximum length in bytes. A write beyond it is truncated and fails.
struct LimitedBuffer(Vec<u8>, usize);

impl LimitedBuffer {
    fn append(&mut self, bytes: &[u8]) -> bool {
        let remaining_capacity = self.1 - self.0.len();
        self.0.extend_from_slice(&bytes[..bytes.len().min(remaining_capacity)]);
        bytes.len() <= remaining_capacity
    }
}

impl io::Write for LimitedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.append(bytes) { Ok(bytes.len()) } else { Err(io::ErrorKind::FileTooLarge.into()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl fmt::Write for LimitedBuffer {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if self.append(text.as_bytes()) { Ok(()) } else { Err(fmt::Error) }
    }
}
