//! Finds the chains in nftables(8) scripts that can drop or reject packets.
//!
//! The parser covers only tables, chains, hooks and verdicts. It ignores quoted strings, comments and any
//! syntax that it does not recognize.

/// An nftables chain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Chain {
    /// The address family of the table, such as `inet`.
    pub family: String,
    /// The name of the table.
    pub table: String,
    /// The name of the chain.
    pub name: String,
    /// The hook of a base chain of type `filter`, such as `input`. `None` for any other chain.
    pub hook: Option<String>,
    /// Whether the chain can drop or reject a packet. A chain with a jump counts if any chain in its table
    /// can.
    pub can_block: bool,
    has_jump: bool,
}

/// The chains and includes of nftables scripts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Script {
    /// The chains in order of first appearance.
    pub chains: Vec<Chain>,
    /// The paths in `include` statements, which may be glob patterns.
    pub includes: Vec<String>,
}

/// The address families of tables. The default is `ip`.
const ADDRESS_FAMILIES: [&str; 6] = ["ip", "ip6", "inet", "arp", "bridge", "netdev"];

#[derive(Clone)]
enum Block {
    Table(String, String),
    Chain(usize),
    Other,
}

impl Script {
    /// Parses scripts as if nft ran them in the given order.
    pub fn parse<'a>(texts: impl IntoIterator<Item = &'a str>) -> Self {
        let mut script = Self::default();
        for text in texts {
            script.add_script(text);
        }

        let blocking_tables: Vec<(String, String)> = script
            .chains
            .iter()
            .filter(|c| c.can_block)
            .map(|c| (c.family.clone(), c.table.clone()))
            .collect();
        for chain in script.chains.iter_mut().filter(|chain| chain.has_jump) {
            chain.can_block |= blocking_tables
                .iter()
                .any(|(family, table)| *family == chain.family && *table == chain.table);
        }

        script
    }

    /// Returns the filter chains on `hook` that can drop or reject a packet.
    pub fn blocking_chains<'a>(&'a self, hook: &'a str) -> impl Iterator<Item = &'a Chain> {
        self.chains.iter().filter(move |chain| chain.can_block && chain.hook.as_deref() == Some(hook))
    }

    fn add_script(&mut self, text: &str) {
        let mut blocks: Vec<Block> = Vec::new();
        let mut statement_tokens: Vec<String> = Vec::new();
        for word in tokenize(text) {
            match word.as_str() {
                "{" => {
                    let block = self.open_block(&statement_tokens, blocks.last());
                    // Braces around a set are part of a rule, which continues after them.
                    if !matches!(block, Block::Other) {
                        statement_tokens.clear();
                    }
                    blocks.push(block);
                }
                "}" => {
                    self.apply_statement(&statement_tokens, blocks.last());
                    if !matches!(blocks.pop(), Some(Block::Other)) {
                        statement_tokens.clear();
                    }
                }
                ";" | "\n" if matches!(blocks.last(), Some(Block::Other)) => {}
                ";" | "\n" => {
                    self.apply_statement(&statement_tokens, blocks.last());
                    statement_tokens.clear();
                }
                _ => statement_tokens.push(word),
            }
        }

        self.apply_statement(&statement_tokens, blocks.last());
    }

    fn open_block(&mut self, statement_tokens: &[String], parent: Option<&Block>) -> Block {
        let statement_tokens: Vec<&str> = statement_tokens.iter().map(String::as_str).collect();
        let statement_tokens = match statement_tokens.as_slice() {
            ["add" | "create", rest @ ..] => rest,
            unprefixed => unprefixed,
        };

        match (statement_tokens, parent) {
            (["table", family, name], None) => Block::Table((*family).into(), (*name).into()),
            (["table", name], None) => Block::Table("ip".into(), (*name).into()),
            (["chain", name], Some(Block::Table(family, table))) => {
                Block::Chain(self.find_or_add_chain(family, table, name))
            }
            (["chain", family, table, name], None) => {
                Block::Chain(self.find_or_add_chain(family, table, name))
            }
            (["chain", table, name], None) => Block::Chain(self.find_or_add_chain("ip", table, name)),
            _ => Block::Other,
        }
    }

    fn find_or_add_chain(&mut self, family: &str, table: &str, name: &str) -> usize {
        let existing_index =
            self.chains.iter().position(|c| c.family == family && c.table == table && c.name == name);
        existing_index.unwrap_or_else(|| {
            let family = family.into();
            let table = table.into();
            let name = name.into();
            self.chains.push(Chain { family, table, name, ..Chain::default() });
            self.chains.len() - 1
        })
    }

    fn apply_statement(&mut self, statement_tokens: &[String], parent: Option<&Block>) {
        let has_token = |word: &str| statement_tokens.iter().any(|w| w == word);
        let keyword = statement_tokens.first().map(String::as_str);
        let chain_index = match (parent, keyword) {
            (None, Some("include")) => {
                self.includes
                    .extend(statement_tokens.get(1).map(|path| path.trim_start_matches('"').to_owned()));
                return;
            }
            (None, Some("flush")) if has_token("ruleset") => {
                self.chains.clear();
                return;
            }
            (Some(Block::Chain(index)), _) => *index,
            (None, Some("add" | "insert" | "rule")) if has_token("rule") => {
                let rule_tokens = statement_tokens.iter().skip_while(|word| *word != "rule").skip(1);
                let names: Vec<&str> = rule_tokens.take(3).map(String::as_str).collect();
                match names[..] {
                    [family, table, name] if ADDRESS_FAMILIES.contains(&family) => {
                        self.find_or_add_chain(family, table, name)
                    }
                    [table, name, ..] => self.find_or_add_chain("ip", table, name),
                    _ => return,
                }
            }
            _ => return,
        };

        let Some(chain) = self.chains.get_mut(chain_index) else { return };
        match keyword {
            Some("type") if has_token("filter") => {
                chain.hook = statement_tokens.iter().skip_while(|word| *word != "hook").nth(1).cloned();
            }
            Some("type") => {}
            _ => {
                chain.can_block |= has_token("drop") || has_token("reject");
                chain.has_jump |= has_token("jump") || has_token("goto") || has_token("vmap");
            }
        }
    }
}

/// Splits a script into words, braces, semicolons and newlines.
fn tokenize(text: &str) -> Vec<String> {
    let mut tokens: Vec<String> = Vec::new();
    let mut word = String::new();
    let mut is_quoted = false;
    let mut is_in_comment = false;
    let mut is_escaped = false;
    for character in text.chars() {
        if is_in_comment && character != '\n' {
            continue;
        }
        if is_escaped && character == '\n' {
            is_escaped = false;
            continue;
        }

        is_escaped = character == '\\' && !is_quoted;
        match character {
            '"' => {
                is_quoted = !is_quoted;
                // Keep the opening quote, so that a quoted string never matches a verdict.
                if is_quoted {
                    word.push('"');
                }
            }
            _ if is_quoted && character != '\n' => word.push(character),
            '#' => is_in_comment = true,
            '\\' => {}
            '{' | '}' | ';' | '\n' => {
                is_quoted = false;
                is_in_comment = false;
                if !word.is_empty() {
                    tokens.push(std::mem::take(&mut word));
                }
                tokens.push(character.to_string());
            }
            _ if character.is_whitespace() => {
                if !word.is_empty() {
                    tokens.push(std::mem::take(&mut word));
                }
            }
            // Separators in verdict maps, as in `{ accept, drop : …}`.
            ',' | ':' => tokens.extend((!word.is_empty()).then(|| std::mem::take(&mut word))),
            _ => word.push(character),
        }
    }

    if !word.is_empty() {
        tokens.push(word);
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn blocking_chains(text: &str, hook: &str) -> Vec<String> {
        let script = Script::parse([text]);
        script.blocking_chains(hook).map(|c| format!("{} {} {}", c.family, c.table, c.name)).collect()
    }

    #[test]
    fn drop_policy_reject_verdict_and_jump_can_block() {
        let script_text = "#!/usr/sbin/nft -f\nflush ruleset\n\ntable inet filter {\n\tchain input {\n\t\ttype filter hook input priority filter; policy drop;\n\t\ttcp dport { 22, 80 } accept\n\t}\n\tchain forward {\n\t\ttype filter hook forward priority 0\n\t\tjump last\n\t}\n\tchain last { counter reject with icmp type admin-prohibited; }\n\tchain output { type filter hook output priority 0; }\n}\n";
        assert_eq!(blocking_chains(script_text, "input"), ["inet filter input"]);
        assert_eq!(blocking_chains(script_text, "forward"), ["inet filter forward"]);
        assert!(blocking_chains(script_text, "output").is_empty());
    }

    #[test]
    fn accepting_script_has_no_blocking_chains() {
        let script_text = "table inet filter {\n chain input {\n  type filter hook input priority 0; policy accept; # drop\n  tcp dport 1 accept comment \"drop\"\n }\n}\ntable ip nat { chain pre { type nat hook prerouting priority 0; } }\n";
        assert!(blocking_chains(script_text, "input").is_empty(), "{:?}", Script::parse([script_text]));
    }

    #[test]
    fn add_commands_are_equivalent_to_blocks() {
        let script_text = "add table inet t\nadd chain inet t in { type filter hook input priority 0; }\nadd rule inet t in tcp dport 25 drop\ninclude \"/etc/nftables.d/*.nft\"\n";
        assert_eq!(blocking_chains(script_text, "input"), ["inet t in"]);
        assert_eq!(Script::parse([script_text]).includes, ["/etc/nftables.d/*.nft"]);
        assert_eq!(blocking_chains(&script_text.replace("inet ", ""), "input"), ["ip t in"]);
    }

    #[test]
    fn flush_ruleset_discards_earlier_chains() {
        assert!(
            blocking_chains(
                "table ip f { chain i { type filter hook input priority 0; policy drop; } }\nflush ruleset\n",
                "input"
            )
            .is_empty()
        );
    }

    proptest! {
        #[test]
        fn accepts_arbitrary_text(text in "([a-z]{1,5}|table|chain|inet|type|hook|[{};\n\"#\\\\ ]){0,60}") {
            let script = Script::parse([text.as_str()]);
            prop_assert!(script.chains.len() <= text.len());
        }
    }
}
