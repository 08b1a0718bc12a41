//! Reads a `keepalived.conf` the way keepalived's VRRP process does.
//!
//! keepalived reads line by line, with each brace as a line of its own. Only a keyword that it knows opens a
//! block, but any `}` closes one. It skips what it does not know and continues. A [`Config`] therefore holds
//! the statements that take effect, which may be nested otherwise than the file suggests, and an [`Issue`] for
//! each line that was not understood. See keepalived.conf(5); the edge cases were tested against keepalived
//! 2.2.7.

mod keywords;
mod lines;

use std::iter::Peekable;
use std::vec;

use keywords::{Body, Scope};
use lines::Line;
pub use lines::split_command;

/// The statements of a `keepalived.conf` that keepalived applies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// The top-level statements. The blocks of IPVS and BFD are empty.
    pub nodes: Vec<Node>,
    /// The lines that keepalived complains about.
    pub issues: Vec<Issue>,
    /// Whether there may be further statements, from an `include` or from a directive that was not evaluated.
    pub is_partial: bool,
}

/// A statement, with the statements or values of its block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The 1-based line number.
    pub line: u32,
    words: Vec<String>,
    nodes: Vec<Node>,
}

/// A line that keepalived does not read as it was probably meant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issue {
    /// The 1-based line number.
    pub line: u32,
    /// The line's first word.
    pub keyword: String,
    /// The kind of mistake.
    pub kind: IssueKind,
}

/// The kind of an [`Issue`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IssueKind {
    /// The keyword does not exist in the enclosing block, so the line is skipped.
    UnknownKeyword,
    /// No `{` follows the keyword. The next lines belong to its block all the same.
    MissingOpenBrace,
    /// The file ends inside the keyword's block.
    UnclosedBlock,
    /// A `vrrp_instance` has no name, several, or that of an earlier one, so its block is skipped.
    InvalidName,
}

impl Config {
    /// Reads a file. Parameters are substituted, and conditional lines are evaluated for the first ID that one
    /// of them names.
    pub fn parse(text: &str) -> Self {
        let (lines, is_partial) = lines::preprocess(text);
        let mut parser = Parser { lines: lines.into_iter().peekable(), issues: Vec::new() };
        let (nodes, _) = parser.statements(Scope::Root);
        Self { nodes, issues: parser.issues, is_partial }
    }

    /// Returns the top-level statements that start with `keyword`.
    pub fn find<'a>(&'a self, keyword: &'a str) -> impl Iterator<Item = &'a Node> {
        self.nodes.iter().filter(move |node| node.keyword() == keyword)
    }

    /// Returns the statement of `global_defs` that takes effect for `keyword`.
    pub fn global(&self, keyword: &str) -> Option<&Node> {
        self.find("global_defs").filter_map(|node| node.get(keyword)).last()
    }
}

impl Node {
    /// Returns the unquoted words.
    pub fn words(&self) -> impl Iterator<Item = &str> {
        self.words.iter().map(String::as_str)
    }

    /// Returns the unquoted word at `index`, or an empty string if there is none.
    pub fn word(&self, index: usize) -> &str {
        self.words.get(index).map_or("", String::as_str)
    }

    /// Returns the first word.
    pub fn keyword(&self) -> &str {
        self.word(0)
    }

    /// Returns the statements in this node's block, or an empty slice if it has no block.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Returns the last statement in the block that starts with `keyword`, which is the one that takes
    /// effect.
    pub fn get(&self, keyword: &str) -> Option<&Node> {
        self.nodes.iter().rfind(|node| node.keyword() == keyword)
    }

    /// Returns the values of all lists named `keyword` in the block. Repeated lists add up.
    pub fn values<'a>(&'a self, keyword: &'a str) -> impl Iterator<Item = &'a Node> {
        self.nodes.iter().filter(move |node| node.keyword() == keyword).flat_map(Node::nodes)
    }

    /// Returns the words, joined by single spaces.
    pub fn statement(&self) -> String {
        self.words.join(" ")
    }
}

struct Parser {
    lines: Peekable<vec::IntoIter<Line>>,
    issues: Vec<Issue>,
}

impl Parser {
    fn report(&mut self, node: &Node, kind: IssueKind) {
        self.issues.push(Issue { line: node.line, keyword: node.keyword().to_owned(), kind });
    }

    /// Reads statements up to a `}`. Also returns whether there was one.
    fn statements(&mut self, scope: Scope) -> (Vec<Node>, bool) {
        let mut nodes: Vec<Node> = Vec::new();
        while let Some(Line { number, words }) = self.lines.next() {
            let mut node = Node { line: number, words, nodes: Vec::new() };
            let is_closed = match (node.keyword(), scope.body_of(node.keyword())) {
                ("}", _) if scope != Scope::Root => return (nodes, true),
                ("{", _) => continue,
                (_, None) => {
                    self.report(&node, IssueKind::UnknownKeyword);
                    continue;
                }
                (_, Some(Body::None)) => true,
                (_, Some(Body::Values)) => self.values(&mut node),
                (_, Some(Body::Skipped)) => self.skip_block(),
                (_, Some(Body::Statements(Scope::Instance))) if !has_new_name(&node, &nodes) => {
                    self.report(&node, IssueKind::InvalidName);
                    self.skip_block();
                    continue;
                }
                (_, Some(Body::Statements(inner))) => {
                    if !self.open_block() {
                        self.report(&node, IssueKind::MissingOpenBrace);
                    }
                    let (statements, is_closed) = self.statements(inner);
                    node.nodes = statements;
                    is_closed
                }
            };
            if !is_closed {
                self.report(&node, IssueKind::UnclosedBlock);
            }

            nodes.push(node);
        }

        (nodes, false)
    }

    /// Consumes a `{`. Returns whether there is one.
    fn open_block(&mut self) -> bool {
        self.lines.next_if(|line| line.words[0] == "{").is_some()
    }

    /// Reads a list with one value per line. Returns whether it was closed.
    fn values(&mut self, node: &mut Node) -> bool {
        if !self.open_block() {
            self.report(node, IssueKind::MissingOpenBrace);
        }
        for Line { number, words } in &mut self.lines {
            if words[0] == "}" {
                return true;
            }
            node.nodes.push(Node { line: number, words, nodes: Vec::new() });
        }
        false
    }

    /// Skips a block by counting braces. Returns whether it was closed.
    fn skip_block(&mut self) -> bool {
        let mut depth = usize::from(self.open_block());
        while depth > 0 {
            let Some(line) = self.lines.next() else { return false };
            depth = depth + usize::from(line.words[0] == "{") - usize::from(line.words[0] == "}");
        }
        true
    }
}

fn has_new_name(instance: &Node, earlier: &[Node]) -> bool {
    instance.words.len() == 2 && !earlier.iter().any(|other| other.words == instance.words)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Prints a tree as `a(b,c)`.
    fn outline(nodes: &[Node]) -> String {
        let print = |node: &Node| match node.nodes() {
            [] => node.statement(),
            inner => format!("{}({})", node.statement(), outline(inner)),
        };
        nodes.iter().map(print).collect::<Vec<_>>().join(",")
    }

    fn read(text: &str) -> (String, Vec<(u32, IssueKind)>) {
        let config = Config::parse(text);
        (outline(&config.nodes), config.issues.iter().map(|issue| (issue.line, issue.kind)).collect())
    }

    #[test]
    fn reads_blocks_statements_and_comments() {
        let text = "! top\nvrrp_instance A {\r\n  state BACKUP # not MASTER\n  track_script { chk }\n  virtual_ipaddress\n  {\n    10.0.0.1/32 dev eth0!x\n  }\n}\n";
        let tree = "vrrp_instance A(state BACKUP,track_script(chk),virtual_ipaddress(10.0.0.1/32 dev eth0))";
        assert_eq!(read(text), (tree.into(), vec![]));
        assert_eq!(Config::parse(text).nodes[0].values("virtual_ipaddress").next().unwrap().line, 7);
    }

    #[test]
    fn the_block_of_an_unknown_keyword_closes_the_enclosing_one() {
        let (tree, issues) = read("vrrp_instance A {\n track_scripts {\n c\n }\n priority 9\n}\n");
        assert_eq!(tree, "vrrp_instance A");
        assert_eq!(issues, [2, 3, 5, 6].map(|line| (line, IssueKind::UnknownKeyword)));
    }

    #[test]
    fn braces_separate_words_and_end_statements() {
        let text = "vrrp_script c{fall 2}vrrp_instance A{\nauthentication{auth_type PASS}}";
        let tree = "vrrp_script c(fall 2),vrrp_instance A(authentication(auth_type PASS))";
        assert_eq!(read(text), (tree.into(), vec![]));
        assert_eq!(read("vrrp_script c\n fall 2\n}").1, [(1, IssueKind::MissingOpenBrace)]);
    }

    #[test]
    fn an_unclosed_block_takes_effect() {
        assert_eq!(
            read("vrrp_instance A {\n priority 9\n"),
            ("vrrp_instance A(priority 9)".into(), vec![(1, IssueKind::UnclosedBlock)])
        );
    }

    #[test]
    fn skips_virtual_servers_and_a_second_instance_of_a_name() {
        let text = "virtual_server 10.0.0.1 80 {\n real_server 10.0.0.2 80 {\n }\n}\nvrrp_instance A {\n}\nvrrp_instance A {\n priority 9\n}\n";
        assert_eq!(
            read(text),
            ("virtual_server 10.0.0.1 80,vrrp_instance A".into(), vec![(7, IssueKind::InvalidName)])
        );
    }

    #[test]
    fn quotes_protect_spaces_and_comment_characters() {
        let script = |line: &str| {
            Config::parse(&format!("vrrp_script c {{\n{line}\n}}")).nodes[0].nodes[0].word(1).to_owned()
        };
        assert_eq!(script("script \"/bin/check -H '#!{}'\" # why"), "/bin/check -H '#!{}'");
        assert_eq!(script("script '/bin/check now'"), "/bin/check now");
        assert_eq!(script(r#"script "sh -c \"a b\"""#), "sh -c \"a b\"");
        assert_eq!(script("script /bin/check now"), "/bin/check");
    }

    #[test]
    fn substitutes_parameters_and_evaluates_conditions() {
        let text = "@one $P=101\n@two $P=100\n$BODY= \\\n priority ${P} \\\n nopreempt\nvrrp_instance A {\n $BODY\n @^one state BACKUP\n interface $UNSET\n}\n";
        assert_eq!(read(text), ("vrrp_instance A(priority 101,nopreempt,interface $UNSET)".into(), vec![]));
        assert!(!Config::parse(text).is_partial);
    }

    #[test]
    fn knows_when_statements_may_be_missing() {
        for text in ["include a/*.conf\n", "~SEQ(N, 1, 3) $BLOCK\n", "$A=$A $A $A $A $A $A $A $A $A $A\n$A\n"]
        {
            assert!(Config::parse(text).is_partial, "{text}");
        }
    }

    proptest! {
        #[test]
        fn line_numbers_are_within_the_file(text in "([ \t]{0,2}(vrrp_instance|script|track_script|\\{|\\}|\"|'|\\\\|\\$V=?|@a|[a-zé]{1,2}|[#!]|\r?\n)){0,60}") {
            let config = Config::parse(&text);
            let lines = config.nodes.iter().map(|node| node.line).chain(config.issues.iter().map(|issue| issue.line));
            for line in lines {
                prop_assert!((1..=text.lines().count()).contains(&(line as usize)));
            }
        }
    }
}
