//! Rewrites a jq syntax tree so that evaluation counts steps and checks value sizes.

use std::collections::HashSet;

use jaq_core::load::lex::StrPart;
use jaq_core::load::parse::{BinaryOp, Def, Pattern, Term};
use jaq_core::ops::Math;
use jaq_core::path::{Part, Path};

type Expr<'a> = Term<&'a str>;

/// The names of the native filters, whose outputs must be checked. A call of a jq definition needs no check
/// because its body is instrumented, and leaving it alone keeps tail calls free of stack use.
type NativeNames = HashSet<&'static str>;

/// Instruments a definition, so that each call counts as a step.
pub(crate) fn instrument_def<'a>(def: Def<&'a str>, natives: &NativeNames) -> Def<&'a str> {
    Def { name: def.name, args: def.args, body: with_step(instrument_term(def.body, natives)) }
}

/// Wraps a term in `if __step then TERM end`. Unlike a pipe through a native filter, this also works in path
/// expressions.
fn with_step(then: Expr) -> Expr {
    Term::IfThenElse(vec![(Term::Call("__step", Vec::new()), then)], None)
}

/// Counts each output of a term as a step and checks its size.
fn with_output_check(term: Expr) -> Expr {
    Term::BinOp(Box::new(term), BinaryOp::Pipe(None), Box::new(with_step(Term::Id)))
}

fn instrument_term<'a>(original: Expr<'a>, natives: &NativeNames) -> Expr<'a> {
    let recurse = |inner: Expr<'a>| instrument_term(inner, natives);
    let instrument_boxed = |inner: Box<Expr<'a>>| Box::new(instrument_term(*inner, natives));
    match original {
        Term::Id | Term::Recurse | Term::Num(_) | Term::Break(_) | Term::Var(_) => original,
        Term::Str(format, parts) => {
            let is_literal = parts.iter().all(|part| !matches!(part, StrPart::Term(_)));
            // jaq's own interpolation would serialize a value of any size.
            let instrument_string_part = |part| match part {
                StrPart::Term(inner) if format.is_none() => {
                    StrPart::Term(pipe_into(recurse(inner), "__text"))
                }
                StrPart::Term(inner) => StrPart::Term(recurse(inner)),
                other => other,
            };
            let string_term = Term::Str(format, parts.into_iter().map(instrument_string_part).collect());
            if is_literal { string_term } else { with_output_check(string_term) }
        }
        Term::Arr(inner) => Term::Arr(inner.map(instrument_boxed)),
        Term::Obj(fields) => {
            let fields = fields.into_iter().map(|(key, value)| (recurse(key), value.map(recurse)));
            with_output_check(Term::Obj(fields.collect()))
        }
        Term::Neg(inner) => Term::Neg(instrument_boxed(inner)),
        Term::BinOp(left, operator, right) => {
            instrument_binary(recurse(*left), operator, recurse(*right), natives)
        }
        Term::Label(name, inner) => Term::Label(name, instrument_boxed(inner)),
        Term::Fold(name, source, binding, terms) => {
            let terms = terms.into_iter().map(|inner| with_step(recurse(inner))).collect();
            Term::Fold(name, instrument_boxed(source), instrument_pattern(binding, natives), terms)
        }
        Term::TryCatch(body, handler) => {
            Term::TryCatch(instrument_boxed(body), handler.map(instrument_boxed))
        }
        Term::IfThenElse(cases, otherwise) => {
            let cases =
                cases.into_iter().map(|(condition, then)| (recurse(condition), recurse(then))).collect();
            Term::IfThenElse(cases, otherwise.map(instrument_boxed))
        }
        Term::Def(defs, inner) => Term::Def(
            defs.into_iter().map(|inner| instrument_def(inner, natives)).collect(),
            instrument_boxed(inner),
        ),
        Term::Call(name, arguments) if arguments.is_empty() => Term::Call(name, arguments),
        Term::Call(name, arguments) => {
            let call = Term::Call(name, arguments.into_iter().map(recurse).collect());
            if natives.contains(name) { with_output_check(call) } else { call }
        }
        Term::Path(base, Path(parts)) => {
            let parts = parts
                .into_iter()
                .map(|(part, optional)| (instrument_path_part(part, natives), optional))
                .collect();
            with_output_check(Term::Path(instrument_boxed(base), Path(parts)))
        }
    }
}

fn pipe_into<'a>(input: Expr<'a>, name: &'a str) -> Expr<'a> {
    Term::BinOp(Box::new(input), BinaryOp::Pipe(None), Box::new(Term::Call(name, Vec::new())))
}

fn instrument_binary<'a>(
    left: Expr<'a>,
    operator: BinaryOp<&'a str>,
    right: Expr<'a>,
    natives: &NativeNames,
) -> Expr<'a> {
    let binary_op = |left, operator, right| Term::BinOp(Box::new(left), operator, Box::new(right));
    match operator {
        BinaryOp::Pipe(binding) => binary_op(
            left,
            BinaryOp::Pipe(binding.map(|binding| instrument_pattern(binding, natives))),
            with_step(right),
        ),
        // `__times` checks the operands first, because string repetition could allocate without limit.
        BinaryOp::Math(Math::Mul) => with_output_check(Term::Call("__times", vec![left, right])),
        // `left *= right` becomes `right as $__by | left |= __times(.; $__by)`.
        BinaryOp::UpdateMath(Math::Mul) => {
            let product = Term::Call("__times", vec![Term::Id, Term::Var("$__by")]);
            let update = binary_op(left, BinaryOp::Update, with_output_check(product));
            binary_op(right, BinaryOp::Pipe(Some(Pattern::Var("$__by"))), update)
        }
        BinaryOp::Update => binary_op(left, BinaryOp::Update, with_step(right)),
        BinaryOp::Math(_) | BinaryOp::Cmp(_) => with_output_check(binary_op(left, operator, right)),
        other => binary_op(left, other, right),
    }
}

fn instrument_pattern<'a>(original: Pattern<&'a str>, natives: &NativeNames) -> Pattern<&'a str> {
    match original {
        Pattern::Var(_) => original,
        Pattern::Arr(parts) => {
            Pattern::Arr(parts.into_iter().map(|part| instrument_pattern(part, natives)).collect())
        }
        Pattern::Obj(fields) => Pattern::Obj(
            fields
                .into_iter()
                .map(|(key, inner)| (instrument_term(key, natives), instrument_pattern(inner, natives)))
                .collect(),
        ),
    }
}

fn instrument_path_part<'a>(part: Part<Expr<'a>>, natives: &NativeNames) -> Part<Expr<'a>> {
    match part {
        Part::Index(index) => Part::Index(instrument_term(index, natives)),
        Part::Range(from, to) => Part::Range(
            from.map(|endpoint| instrument_term(endpoint, natives)),
            to.map(|endpoint| instrument_term(endpoint, natives)),
        ),
    }
}
