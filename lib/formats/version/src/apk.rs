//! Alpine versions such as `1.2.3b_rc1~c0ffee-r4`, ordered as in apk-tools (apk-package(5)). Syntax that only
//! apk-tools 2 accepted, such as the last number in `6.6.2p1`, is also supported.
//!
//! apk compares versions token by token until two differ. Tokens of the same kind compare by value. Of two
//! different kinds, the one that can appear earlier in a version is newer, except that a prerelease suffix is
//! older than everything.

use std::cmp::Ordering;

use crate::number::{Number, split_while};

/// A token of a version. Variants are in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Token<'a> {
    /// `_alpha`, `_beta`, `_pre`, `_rc`.
    PreSuffix(usize),
    /// Invalid syntax, which ends the token stream.
    Invalid,
    End,
    Revision(Number<'a>),
    Commit(&'a str),
    SuffixNumber(Number<'a>),
    /// `_cvs`, `_svn`, `_git`, `_hg`, `_p`.
    PostSuffix(usize),
    /// A missing number at the start or after a dot.
    Missing,
    Letter(char),
    /// A number with a leading zero is a decimal fraction, and sorts as text.
    Fraction(&'a str),
    Number(Number<'a>),
}

const PRE_SUFFIXES: [&str; 4] = ["alpha", "beta", "pre", "rc"];
const POST_SUFFIXES: [&str; 5] = ["cvs", "svn", "git", "hg", "p"];

pub(crate) fn compare(a: &str, b: &str) -> Ordering {
    tokens(a).cmp(tokens(b))
}

fn tokens(text: &str) -> impl Iterator<Item = Token<'_>> {
    let (first_token, mut remaining_text) = split_while(text, |c| c.is_ascii_digit());
    let first_token =
        if first_token.is_empty() { Token::Missing } else { Token::Number(Number::new(first_token)) };
    let next_after = move |last: &Token<'_>| {
        let token;
        (token, remaining_text) = match last {
            Token::Invalid | Token::End => return None,
            _ => next_token(*last, remaining_text).unwrap_or((Token::Invalid, "")),
        };
        Some(token)
    };
    std::iter::successors(Some(first_token), next_after)
}

/// Parses the token that follows `last`, and returns it with the remaining text. Returns `None` if it is not
/// allowed there.
fn next_token<'a>(last: Token<'_>, text: &'a str) -> Option<(Token<'a>, &'a str)> {
    let Some(first_char) = text.chars().next() else {
        return Some((Token::End, ""));
    };
    let remaining_text = &text[first_char.len_utf8()..];
    let digits = |text| split_while(text, |c| c.is_ascii_digit());
    let in_numbers = matches!(last, Token::Number(_) | Token::Fraction(_) | Token::Missing);
    let in_suffixes = in_numbers
        || matches!(
            last,
            Token::Letter(_) | Token::PreSuffix(_) | Token::PostSuffix(_) | Token::SuffixNumber(_)
        );

    match first_char {
        'a'..='z' if in_numbers => Some((Token::Letter(first_char), remaining_text)),
        '.' if in_numbers => {
            let (digits, remaining_text) = digits(remaining_text);
            let token = match digits.chars().next() {
                None => Token::Missing,
                Some('0') => Token::Fraction(digits),
                Some(_) => Token::Number(Number::new(digits)),
            };
            Some((token, remaining_text))
        }
        '0'..='9' => {
            let (digits, remaining_text) = digits(text);
            match last {
                Token::Letter(_) => Some((Token::Number(Number::new(digits)), remaining_text)),
                Token::PreSuffix(_) | Token::PostSuffix(_) => {
                    Some((Token::SuffixNumber(Number::new(digits)), remaining_text))
                }
                _ => None,
            }
        }
        '_' if in_suffixes => {
            let (suffix, remaining_text) = split_while(remaining_text, |c| c.is_ascii_lowercase());
            let rank = |names: &[&str]| names.iter().position(|name| *name == suffix);
            let token = rank(&PRE_SUFFIXES)
                .map(Token::PreSuffix)
                .or_else(|| rank(&POST_SUFFIXES).map(Token::PostSuffix))?;
            Some((token, remaining_text))
        }
        '~' if in_suffixes => {
            let (commit, remaining_text) =
                split_while(remaining_text, |c| matches!(c, '0'..='9' | 'a'..='f'));
            if commit.is_empty() { None } else { Some((Token::Commit(commit), remaining_text)) }
        }
        '-' if !matches!(last, Token::Revision(_)) => {
            let (digits, remaining_text) = digits(remaining_text.strip_prefix('r')?);
            let is_number = !digits.is_empty() || remaining_text.is_empty();
            if is_number { Some((Token::Revision(Number::new(digits)), remaining_text)) } else { None }
        }
        _ => None,
    }
}
