//! The value of `--chmod`: octal, or symbolic as in chmod(1).

use super::tree::Node;

const ALL_BITS: u32 = 0o7777;

pub(super) struct Mode(Vec<Change>);

struct Change {
    operator: char,
    /// The bits of the users that it concerns.
    scope: u32,
    bits: u32,
    /// `X`: directories and executable files also get the bits to execute.
    keeps_executable: bool,
}

impl Mode {
    pub(super) fn parse(text: &str) -> Option<Self> {
        match u32::from_str_radix(text, 8) {
            Ok(bits) => {
                if bits <= ALL_BITS {
                    Some(Self(vec![Change { operator: '=', scope: ALL_BITS, bits, keeps_executable: false }]))
                } else {
                    None
                }
            }
            Err(_) => text.split(',').map(parse_change).collect::<Option<_>>().map(Self),
        }
    }

    pub(super) fn apply(&self, node: &Node) -> u32 {
        let is_executable = node.is_directory() || node.mode & 0o111 != 0;
        self.0.iter().fold(node.mode, |mode, change| {
            let bits = change.scope
                & (change.bits | if change.keeps_executable && is_executable { 0o111 } else { 0 });
            match change.operator {
                '+' => mode | bits,
                '-' => mode & !bits,
                _ => mode & !change.scope | bits,
            }
        })
    }
}

fn parse_change(text: &str) -> Option<Change> {
    let (users, rights) = text.split_once(['+', '-', '='])?;
    let union = |letters: &str, table: &[(char, u32)]| {
        letters.chars().try_fold(0, |bits, letter| Some(bits | table.iter().find(|row| row.0 == letter)?.1))
    };
    let scope = union(users, &[('u', 0o4700), ('g', 0o2070), ('o', 0o1007), ('a', ALL_BITS)])?;

    Some(Change {
        operator: text[users.len()..].chars().next()?,
        scope: if users.is_empty() { ALL_BITS } else { scope },
        bits: union(
            rights,
            &[('r', 0o444), ('w', 0o222), ('x', 0o111), ('X', 0), ('s', 0o6000), ('t', 0o1000)],
        )?,
        keeps_executable: rights.contains('X'),
    })
}
