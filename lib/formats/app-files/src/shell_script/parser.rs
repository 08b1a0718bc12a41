//! A single-pass tokenizer and recursive-descent parser for shell scripts.

use crate::shell_script::{Pipefail, Pipeline, Script, Separator, Stage, UNKNOWN};

/// The maximum nesting depth, far above that of handwritten scripts.
const MAX_DEPTH: usize = 60;

type Result<T> = std::result::Result<T, String>;

#[derive(Clone, Debug, PartialEq)]
enum Token {
    /// A word, and whether any part of it was quoted. A quoted `"if"` is a command name, not a keyword.
    Word(String, bool),
    Operator(&'static str),
    Newline,
    Eof,
}

/// Ordered longest first, so that the first match is the longest.
const OPERATORS: [&str; 22] = [
    "&>>", "<<-", "<<<", ";;&", "&&", "||", ";;", ";&", "|&", "&>", ">>", "<<", "<&", ">&", "<>", ">|", "|",
    "&", ";", "<", ">", "(",
];

struct Parser {
    source_chars: Vec<char>,
    position: usize,
    line: u32,
    lookahead: Option<Token>,
    /// Here-documents whose bodies start on the next line, as (delimiter, strips leading tabs, delimiter is
    /// quoted).
    pending_heredocs: Vec<(String, bool, bool)>,
    pipefail: Pipefail,
    functions: Vec<String>,
    /// Pipelines from command substitutions that are not yet attached to a stage.
    substitutions: Vec<Pipeline>,
    depth: usize,
    separators: Vec<Separator>,
    /// Set if the current top-level list has a `!` or `&&` that can determine its status. `set -e` (errexit) does not
    /// end the script when a command fails after `!` or before `&&`.
    bypasses_errexit: bool,
}

pub(crate) fn parse_script(text: &str) -> Script {
    let mut parser = Parser::new(text, 1, 0, Pipefail::Off);
    let mut pipelines = Vec::new();
    let syntax_error = match parser.parse_list(&[], &mut pipelines) {
        Ok(_) => None,
        Err(message) => Some((parser.line, message)),
    };
    // Keep the substitutions of a command that a syntax error interrupted.
    pipelines.append(&mut parser.substitutions);
    Script { pipelines, separators: parser.separators, functions: parser.functions, syntax_error }
}

impl Parser {
    fn new(text: &str, line: u32, depth: usize, pipefail: Pipefail) -> Self {
        let source_chars = text.chars().collect();
        let lookahead = None;
        let pending_heredocs = Vec::new();
        let functions = Vec::new();
        let substitutions = Vec::new();

        Self {
            source_chars,
            position: 0,
            line,
            lookahead,
            pending_heredocs,
            pipefail,
            functions,
            substitutions,
            depth,
            separators: Vec::new(),
            bypasses_errexit: false,
        }
    }

    fn peek_char(&self, offset: usize) -> Option<char> {
        self.source_chars.get(self.position + offset).copied()
    }

    fn starts_with(&self, prefix: &str) -> bool {
        prefix.chars().enumerate().all(|(offset, char)| self.peek_char(offset) == Some(char))
    }

    fn next_char(&mut self) -> Option<char> {
        let char = self.peek_char(0)?;
        self.position += 1;
        self.line += u32::from(char == '\n');
        Some(char)
    }

    fn peek(&mut self) -> Result<&Token> {
        let token = match self.lookahead.take() {
            Some(token) => token,
            None => self.scan_token()?,
        };
        Ok(self.lookahead.insert(token))
    }

    fn next_token(&mut self) -> Result<Token> {
        self.peek()?;
        Ok(self.lookahead.take().unwrap_or(Token::Eof))
    }

    /// Consumes the next token if it is the given operator or unquoted word, and returns whether it did.
    fn accept(&mut self, expected: &str) -> Result<bool> {
        let is_match = match self.peek()? {
            Token::Word(word, false) => word == expected,
            Token::Operator(operator) => *operator == expected,
            _ => false,
        };
        if is_match {
            self.lookahead = None;
        }
        Ok(is_match)
    }

    fn expect(&mut self, expected: &str) -> Result<()> {
        if self.accept(expected)? { Ok(()) } else { Err(format!("{expected} is missing")) }
    }

    fn scan_token(&mut self) -> Result<Token> {
        loop {
            match self.peek_char(0) {
                None => return Ok(Token::Eof),
                Some(' ' | '\t' | '\r') => self.position += 1,
                Some('\\') if self.peek_char(1) == Some('\n') => {
                    self.next_char();
                    self.next_char();
                }
                Some('#') => {
                    while self.peek_char(0).is_some_and(|char| char != '\n') {
                        self.position += 1;
                    }
                }
                Some('\n') => {
                    self.next_char();
                    self.scan_heredoc_bodies()?;
                    return Ok(Token::Newline);
                }
                Some(')') => {
                    self.position += 1;
                    return Ok(Token::Operator(")"));
                }
                Some('<' | '>') if self.peek_char(1) == Some('(') => return self.scan_word(),
                Some(_) => break,
            }
        }

        if let Some(operator) = OPERATORS.iter().find(|operator| self.starts_with(operator)) {
            self.position += operator.len();
            return Ok(Token::Operator(operator));
        }
        self.scan_word()
    }

    fn scan_word(&mut self) -> Result<Token> {
        let mut word = String::new();
        let mut is_quoted = false;
        while let Some(char) = self.peek_char(0) {
            match char {
                '<' | '>' if word.is_empty() && self.peek_char(1) == Some('(') => {
                    self.position += 2;
                    self.parse_substitution()?;
                    word.push(UNKNOWN);
                }
                // An array literal, or an extended glob such as `@(a|b)`.
                '(' if word.ends_with(['=', '@', '!', '?', '*', '+']) => {
                    self.position += 1;
                    self.skip_parenthesized()?;
                    word.push(UNKNOWN);
                }
                ' ' | '\t' | '\r' | '\n' | ';' | '&' | '|' | '<' | '>' | '(' | ')' => break,
                '\\' => {
                    self.position += 1;
                    is_quoted = true;
                    if let Some(char) = self.next_char().filter(|char| *char != '\n') {
                        word.push(char);
                    }
                }
                '\'' => {
                    self.position += 1;
                    is_quoted = true;
                    self.scan_single_quoted(&mut word)?;
                }
                '"' => {
                    self.position += 1;
                    is_quoted = true;
                    self.scan_double_quoted(Some('"'), &mut word)?;
                }
                // In `$'…'`, a backslash can escape the quote.
                '$' if self.peek_char(1) == Some('\'') => {
                    self.position += 2;
                    is_quoted = true;
                    while let Some(char) = self.next_char().filter(|char| *char != '\'') {
                        if char == '\\' {
                            self.next_char();
                        }
                    }
                    word.push(UNKNOWN);
                }
                '$' if self.peek_char(1) == Some('"') => self.position += 1,
                '$' | '`' => self.scan_expansion(&mut word)?,
                _ => {
                    self.position += 1;
                    word.push(char);
                }
            }
        }

        Ok(Token::Word(word, is_quoted))
    }

    fn scan_single_quoted(&mut self, word: &mut String) -> Result<()> {
        let line = self.line;
        loop {
            match self.next_char() {
                Some('\'') => return Ok(()),
                Some(char) => word.push(char),
                None => return Err(format!("the quote of line {line} has no end")),
            }
        }
    }

    /// Scans text in which only `$`, backquotes and some escapes are special: a double-quoted string up to
    /// `end`, or with `None` a here-document body up to the end of the input.
    fn scan_double_quoted(&mut self, end: Option<char>, word: &mut String) -> Result<()> {
        let line = self.line;
        loop {
            match self.peek_char(0) {
                None if end.is_none() => return Ok(()),
                None => return Err(format!("the quote of line {line} has no end")),
                char if char == end => {
                    self.position += 1;
                    return Ok(());
                }
                Some('\\') => {
                    self.position += 1;
                    match self.next_char() {
                        Some('\n') | None => {}
                        Some(char @ ('$' | '`' | '"' | '\\')) => word.push(char),
                        Some(char) => word.extend(['\\', char]),
                    }
                }
                Some('$' | '`') => self.scan_expansion(word)?,
                Some(char) => {
                    self.next_char();
                    word.push(char);
                }
            }
        }
    }

    fn scan_expansion(&mut self, word: &mut String) -> Result<()> {
        if self.next_char() == Some('`') {
            let line = self.line;
            let mut command_text = String::new();
            loop {
                match self.next_char() {
                    Some('`') => break,
                    Some('\\') if matches!(self.peek_char(0), Some('`' | '\\' | '$')) => {
                        command_text.extend(self.next_char());
                    }
                    Some(char) => command_text.push(char),
                    None => return Err(format!("the backquote of line {line} has no end")),
                }
            }

            let mut subparser = self.subparser(&command_text, line)?;
            let mut pipelines = Vec::new();
            let parse_result = subparser.parse_list(&[], &mut pipelines);
            self.substitutions.append(&mut pipelines);
            parse_result?;
        } else if self.starts_with("((") && self.is_arithmetic(2) {
            self.position += 2;
            self.scan_arithmetic()?;
        } else if self.starts_with("(") {
            self.position += 1;
            self.parse_substitution()?;
        } else if self.starts_with("{") {
            self.position += 1;
            self.scan_parameter_expansion()?;
        } else if self.peek_char(0).is_some_and(|char| char.is_ascii_alphanumeric() || char == '_') {
            while self.peek_char(0).is_some_and(|char| char.is_ascii_alphanumeric() || char == '_') {
                self.position += 1;
            }
        } else if self.peek_char(0).is_some_and(|char| "@*#?-$!".contains(char)) {
            self.position += 1;
        } else {
            word.push('$');
            return Ok(());
        }

        word.push(UNKNOWN);
        Ok(())
    }

    /// Scans the rest of a `${…}` expansion, which may contain quotes and command substitutions.
    fn scan_parameter_expansion(&mut self) -> Result<()> {
        let line = self.line;
        let mut discarded_word = String::new();
        self.enter_nesting()?;
        loop {
            match self.peek_char(0) {
                Some('}') => break,
                Some('"') => {
                    self.position += 1;
                    self.scan_double_quoted(Some('"'), &mut discarded_word)?;
                }
                Some('$' | '`') => self.scan_expansion(&mut discarded_word)?,
                Some('\\') => {
                    self.next_char();
                    self.next_char();
                }
                Some(_) => {
                    self.next_char();
                }
                None => return Err(format!("the ${{ of line {line} has no end")),
            }
        }

        self.position += 1;
        self.depth -= 1;
        Ok(())
    }

    /// Returns whether the `((` that ends at `offset` is closed by `))`. In contrast, `((a); b)` is a nested
    /// subshell.
    fn is_arithmetic(&self, offset: usize) -> bool {
        let mut depth = 2;
        let mut remaining_chars = self.source_chars.get(self.position + offset..).unwrap_or_default().iter();
        while let Some(char) = remaining_chars.next() {
            match char {
                '(' => depth += 1,
                ')' if depth == 2 => return remaining_chars.next() == Some(&')'),
                ')' => depth -= 1,
                _ => {}
            }
        }

        false
    }

    /// Scans to the end of a `((…))` expression.
    fn scan_arithmetic(&mut self) -> Result<()> {
        let line = self.line;
        let mut open_parens = 2;
        self.enter_nesting()?;
        while open_parens > 0 {
            match self.peek_char(0) {
                Some('$' | '`') => {
                    self.scan_expansion(&mut String::new())?;
                    continue;
                }
                Some('(') => open_parens += 1,
                Some(')') => open_parens -= 1,
                Some(_) => {}
                None => return Err(format!("the (( of line {line} has no end")),
            }
            self.next_char();
        }

        self.depth -= 1;
        Ok(())
    }

    /// Skips the words of an array literal or extended glob, up to the closing parenthesis.
    fn skip_parenthesized(&mut self) -> Result<()> {
        self.enter_nesting()?;
        loop {
            match self.scan_token()? {
                Token::Operator(")") => break,
                Token::Operator("(") => self.skip_parenthesized()?,
                Token::Eof => return Err("a ( has no end".to_owned()),
                _ => {}
            }
        }

        self.depth -= 1;
        Ok(())
    }

    /// Parses the rest of a command or process substitution, and saves its pipelines for the enclosing
    /// command.
    fn parse_substitution(&mut self) -> Result<()> {
        let lookahead = self.lookahead.take();
        let outer_substitutions = std::mem::take(&mut self.substitutions);
        let pipefail = self.pipefail;
        let mut pipelines = Vec::new();
        let parse_result = self.parse_list(&[")"], &mut pipelines);
        pipelines.append(&mut self.substitutions);
        self.substitutions = outer_substitutions;
        self.substitutions.append(&mut pipelines);
        self.pipefail = pipefail;
        self.lookahead = lookahead;
        parse_result.map(drop)
    }

    fn scan_heredoc_bodies(&mut self) -> Result<()> {
        for (delimiter, strips_tabs, is_quoted) in std::mem::take(&mut self.pending_heredocs) {
            let line = self.line;
            let mut heredoc_body = String::new();
            loop {
                if self.peek_char(0).is_none() {
                    return Err(format!("the here-document of line {} has no end {delimiter}", line - 1));
                }

                let mut body_line = String::new();
                while let Some(char) = self.next_char().filter(|char| *char != '\n') {
                    body_line.push(char);
                }

                let body_line = body_line.trim_end_matches('\r');
                if (if strips_tabs { body_line.trim_start_matches('\t') } else { body_line }) == delimiter {
                    break;
                }

                heredoc_body.push_str(body_line);
                heredoc_body.push('\n');
            }

            if !is_quoted {
                let mut subparser = self.subparser(&heredoc_body, line)?;
                subparser.scan_double_quoted(None, &mut String::new())?;
                self.substitutions.append(&mut subparser.substitutions);
            }
        }

        Ok(())
    }

    fn subparser(&mut self, text: &str, line: u32) -> Result<Self> {
        self.enter_nesting()?;
        let parser = Self::new(text, line, self.depth, self.pipefail);
        self.depth -= 1;
        Ok(parser)
    }

    fn enter_nesting(&mut self) -> Result<()> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            Err(format!("more than {MAX_DEPTH} groups inside of each other"))
        } else {
            Ok(())
        }
    }

    /// Parses pipelines until one of `terminators`, which is consumed and returned. With no terminators,
    /// parses to the end of the input.
    fn parse_list(
        &mut self,
        terminators: &[&'static str],
        pipelines: &mut Vec<Pipeline>,
    ) -> Result<&'static str> {
        self.enter_nesting()?;
        let mut follows_or = false;
        let mut and_end = None;
        let outer_bypasses_errexit = self.bypasses_errexit;

        loop {
            self.skip_separators(pipelines.len())?;
            for &end in terminators {
                if self.accept(end)? {
                    // A `!` or `&&` in these lists does not count for the outer one: the status of a condition is no
                    // failure, and `set -e` does see the status of a subshell.
                    if matches!(end, "then" | "do" | ")") {
                        self.bypasses_errexit = outer_bypasses_errexit;
                    }
                    self.depth -= 1;
                    return Ok(end);
                }
            }

            match self.peek()? {
                Token::Eof if terminators.is_empty() => {
                    self.depth -= 1;
                    return Ok("");
                }
                Token::Eof => return Err(format!("{} is missing", terminators.join(" or "))),
                Token::Operator(operator @ (")" | "&&" | "||" | "|" | "|&" | ";;" | ";&" | ";;&")) => {
                    return Err(format!("nothing stands before {operator}"));
                }
                _ => {}
            }

            let pipeline = Pipeline { and_end: and_end.take(), ..self.parse_pipeline()? };
            // `|| true` and `|| :` discard the status of the pipeline before them.
            if let ([stage], Some(last), true) = (&pipeline.stages[..], pipelines.last_mut(), follows_or) {
                last.is_status_ignored =
                    matches!(stage.words.first().map(String::as_str), Some("true" | ":"));
            }

            pipelines.push(pipeline);
            follows_or = self.accept("||")?;
            if follows_or || self.accept("&&")? {
                and_end = if follows_or { None } else { Some(self.position) };
                // `&&` sets the flag. `||` clears it only at the top level, where it handles every failure before it.
                self.bypasses_errexit = !follows_or || (self.depth > 1 && self.bypasses_errexit);
                while *self.peek()? == Token::Newline {
                    self.lookahead = None;
                }
            }
        }
    }

    /// Consumes separators, and records those at the top level.
    fn skip_separators(&mut self, pipeline_count: usize) -> Result<()> {
        loop {
            let symbol = match self.peek()? {
                Token::Newline => '\n',
                Token::Operator(";") => ';',
                Token::Operator("&") => '&',
                _ => return Ok(()),
            };

            self.lookahead = None;
            if self.depth == 1 {
                let first = self.separators.last().map_or(0, |previous| previous.pipelines.end);
                self.separators.push(Separator {
                    symbol,
                    end: self.position,
                    pipelines: first..pipeline_count,
                    bypasses_errexit: std::mem::take(&mut self.bypasses_errexit) && symbol != '&',
                });
            }
        }
    }

    fn parse_pipeline(&mut self) -> Result<Pipeline> {
        let mut is_negated = false;
        loop {
            if self.accept("!")? {
                self.bypasses_errexit = true;
                is_negated = true;
            } else if !self.accept("time")? {
                break;
            }
        }

        self.peek()?;
        let mut pipeline = Pipeline {
            line: self.line,
            stages: Vec::new(),
            pipefail: self.pipefail,
            is_status_ignored: false,
            is_negated,
            and_end: None,
        };

        loop {
            pipeline.stages.push(self.parse_stage()?);
            if !self.accept("|")? && !self.accept("|&")? {
                break;
            }
            while *self.peek()? == Token::Newline {
                self.lookahead = None;
            }
        }

        if let Some(first) = pipeline.stages.first() {
            pipeline.line = first.line;
        }
        Ok(pipeline)
    }

    fn parse_stage(&mut self) -> Result<Stage> {
        self.peek()?;
        let mut stage = Stage { line: self.line, ..Stage::default() };
        let mut body = Vec::new();
        if self.accept("(")? {
            if self.starts_with("(") && self.is_arithmetic(1) {
                self.position += 1;
                self.scan_arithmetic()?;
            } else {
                let pipefail = self.pipefail;
                self.parse_list(&[")"], &mut body)?;
                self.pipefail = pipefail;
            }
        } else if self.accept("{")? {
            self.parse_list(&["}"], &mut body)?;
        } else if self.accept("if")? {
            self.parse_list(&["then"], &mut body)?;
            let mut end = self.parse_list(&["elif", "else", "fi"], &mut body)?;
            while end == "elif" {
                self.parse_list(&["then"], &mut body)?;
                end = self.parse_list(&["elif", "else", "fi"], &mut body)?;
            }
            if end == "else" {
                self.parse_list(&["fi"], &mut body)?;
            }
        } else if self.accept("while")? || self.accept("until")? {
            self.parse_list(&["do"], &mut body)?;
            self.parse_list(&["done"], &mut body)?;
        } else if self.accept("for")? || self.accept("select")? {
            while !self.accept("do")? {
                match self.next_token()? {
                    Token::Operator("(") if self.starts_with("(") => {
                        self.position += 1;
                        self.scan_arithmetic()?;
                    }
                    Token::Eof => return Err("do is missing".to_owned()),
                    _ => {}
                }
            }
            self.parse_list(&["done"], &mut body)?;
        } else if self.accept("case")? {
            self.parse_case(&mut body)?;
        } else if self.accept("[[")? {
            self.skip_test_expression()?;
        } else if self.accept("function")? {
            let Token::Word(name, _) = self.next_token()? else {
                return Err("a function has no name".to_owned());
            };
            if self.accept("(")? {
                self.expect(")")?;
            }
            return self.parse_function_body(name);
        } else {
            for word in ["then", "elif", "else", "fi", "do", "done", "esac", "}"] {
                if self.accept(word)? {
                    return Err(format!("{word} is out of place"));
                }
            }
            return self.parse_simple_command(stage);
        }

        while self.parse_redirection(&mut stage)? {}
        stage.nested = body;
        stage.nested.append(&mut self.substitutions);
        Ok(stage)
    }

    fn parse_case(&mut self, body: &mut Vec<Pipeline>) -> Result<()> {
        self.next_token()?;
        while *self.peek()? == Token::Newline {
            self.lookahead = None;
        }

        self.expect("in")?;
        loop {
            while *self.peek()? == Token::Newline {
                self.lookahead = None;
            }
            if self.accept("esac")? {
                return Ok(());
            }
            while !self.accept(")")? {
                if self.next_token()? == Token::Eof {
                    return Err("esac is missing".to_owned());
                }
            }

            if self.parse_list(&[";;", ";&", ";;&", "esac"], body)? == "esac" {
                return Ok(());
            }
        }
    }

    /// Skips a `[[ … ]]` test, in which parentheses and `|` belong to patterns.
    fn skip_test_expression(&mut self) -> Result<()> {
        loop {
            match self.scan_token()? {
                Token::Word(word, false) if word == "]]" => return Ok(()),
                Token::Eof => return Err("]] is missing".to_owned()),
                _ => {}
            }
        }
    }

    fn parse_function_body(&mut self, name: String) -> Result<Stage> {
        self.functions.push(name);
        while *self.peek()? == Token::Newline {
            self.lookahead = None;
        }

        // The body runs only when called, so options that it sets do not apply after the definition.
        let pipefail = self.pipefail;
        self.enter_nesting()?;
        let body = self.parse_stage();
        self.depth -= 1;
        self.pipefail = pipefail;

        // A function definition neither reads stdin nor writes stdout.
        Ok(Stage { is_stdin_redirected: true, is_stdout_redirected: true, ..body? })
    }

    fn parse_simple_command(&mut self, mut stage: Stage) -> Result<Stage> {
        let mut is_empty = true;
        loop {
            if !self.parse_redirection(&mut stage)? {
                let Token::Word(word, _) = self.peek()?.clone() else { break };
                self.lookahead = None;
                if !stage.words.is_empty() || !is_assignment(&word) {
                    stage.words.push(word);
                }
            }
            is_empty = false;
        }

        if is_empty {
            return Err("a command is missing".to_owned());
        }
        if self.accept("(")? {
            let [name] = &stage.words[..] else { return Err("( is not understood here".to_owned()) };
            let name = name.clone();
            self.expect(")")?;
            return self.parse_function_body(name);
        }

        self.track_pipefail(&stage.words);
        stage.nested.append(&mut self.substitutions);
        Ok(stage)
    }

    fn track_pipefail(&mut self, words: &[String]) {
        match words.first().map(String::as_str) {
            Some("set" | "shopt") if words.iter().any(|word| word == "pipefail") => {
                let is_off = if words.iter().any(|word| word == "shopt") {
                    words.iter().any(|word| word.starts_with('-') && word.contains('u'))
                } else {
                    words.iter().any(|word| word.starts_with('+') && word.ends_with('o'))
                };
                self.pipefail = if is_off { Pipefail::Off } else { Pipefail::On };
            }
            Some("." | "source") if self.pipefail == Pipefail::Off => self.pipefail = Pipefail::Unknown,
            _ => {}
        }
    }

    fn parse_redirection(&mut self, stage: &mut Stage) -> Result<bool> {
        // A file descriptor number directly precedes its redirection operator.
        let mut descriptor = None;
        if let Token::Word(word, false) = self.peek()?.clone()
            && !word.is_empty()
            && word.bytes().all(|byte| byte.is_ascii_digit())
            && matches!(self.peek_char(0), Some('<' | '>'))
            && self.peek_char(1) != Some('(')
        {
            descriptor = Some(word);
            self.lookahead = None;
        }

        let Token::Operator(operator) = *self.peek()? else { return Ok(false) };
        let is_input = operator.starts_with('<');
        if !is_input && !operator.contains('>') {
            return Ok(false);
        }

        self.lookahead = None;
        let Token::Word(target, is_quoted) = self.next_token()? else {
            return Err(format!("nothing stands behind {operator}"));
        };
        if let "<<" | "<<-" = operator {
            self.pending_heredocs.push((target, operator == "<<-", is_quoted));
        }
        match descriptor.as_deref() {
            None | Some("0") if is_input => stage.is_stdin_redirected = true,
            None | Some("1") if !is_input => stage.is_stdout_redirected = true,
            _ => {}
        }

        Ok(true)
    }
}

/// Returns whether a word is a variable assignment: `NAME=…`, `NAME+=…` or `NAME[…]=…`.
fn is_assignment(word: &str) -> bool {
    let Some((name, _)) = word.split_once('=') else { return false };
    let name = name.trim_suffix('+');
    let name = name.split_once('[').map_or(name, |(name, _)| name);
    name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && name.chars().all(|char| char.is_ascii_alphanumeric() || char == '_')
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the commands of all pipelines, including nested ones.
    fn commands(text: &str) -> Vec<String> {
        fn walk(pipelines: &[Pipeline], out: &mut Vec<String>) {
            for stage in pipelines.iter().flat_map(|pipeline| &pipeline.stages) {
                if !stage.words.is_empty() {
                    out.push(stage.words.join(" "));
                }
                walk(&stage.nested, out);
            }
        }

        let script = parse_script(text);
        let mut commands = Vec::new();
        assert_eq!(script.syntax_error, None, "{text}");
        walk(&script.pipelines, &mut commands);
        commands
    }

    #[test]
    fn removes_quotes_and_replaces_expansions_with_the_placeholder() {
        assert_eq!(
            commands(
                r#"a 'b c'"d $x" \; e\
f # g"#
            ),
            ["a b cd \0 ; ef"]
        );
        assert_eq!(commands("A=1 B=(x 'y z') a ${x:-\"}\"} $((1 + (2))) 2>&1 >f"), ["a \0 \0"]);
    }

    #[test]
    fn finds_commands_nested_in_any_construct() {
        for text in [
            "if a; then b | c; elif d; then e; else f; fi",
            "while a; do b; c; done <f; for x in 1 2; do d; done; { e; }; (f)",
            "a; case $x in (1 | 2) b ;; *) c; d ;; esac; [[ $x =~ ^(a|b)$ && -e f ]]; ((x = 1)); e; f",
            "a() { b; }\nfunction c { d; }\ne $(f)\na; c",
            "a <<E <(b) \"$(c)\"\n$(d)\nE\ne\ncat <<'E'\n$(x)\nE\nf",
            "a `b \\`c\\`` && d || ! e |& f",
        ] {
            let parsed_commands = commands(text);
            for name in ["a", "b", "c", "d", "e", "f"] {
                assert!(
                    parsed_commands.iter().any(|command| command.split(' ').next() == Some(name)),
                    "{text}: no {name} in {parsed_commands:?}"
                );
            }
        }
    }

    /// Cases from bug reports against other parsers: koalaman/shellcheck 749, 458, 37, 1650, 784, 647, 590,
    /// Univers42/hellish 95, anordal/shellharden 56, go-to-k/cdkd 3260.
    #[test]
    fn parses_cases_that_broke_other_parsers() {
        for text in [
            "( cat <<FOO; cat <<BAR )\nit's\nFOO\n)\nBAR\nlast",
            "{ cat <<EOF; }\nabc (\nEOF\nlast",
            "cat <<-!MARK | xargs echo\n\tit's\n\t!MARK\nlast",
            "cat <<'\"EOF'\nit's\n\"EOF\nlast",
            "cat <<XYZ|cat\nit's\nXYZ\nlast",
            "if true; then cat <<EOF; fi\nit's\nEOF\nlast",
            "$((( $x == 0 )) && echo GREEN || last)",
            "y=$(case abc in a*) echo A ;; *) last ;; esac)",
            "case $PATH in\n:\"$(dirname foo)\")\nesac\nlast",
            "case y in (y) last ;; esac",
        ] {
            assert!(commands(text).contains(&"last".to_owned()), "{text}");
        }

        // koalaman/shellcheck 1135: the shell rejects this too.
        assert!(parse_script("cat <<E\n# `ls -l\nE\n").syntax_error.is_some());
    }

    #[test]
    fn reports_the_line_of_a_syntax_error() {
        for (text, line) in
            [("a\n'b", 2), ("a\nif b; then c", 2), ("a\n\n)", 3), ("a | | b", 1), ("a <<E\nb", 2), ("fi", 1)]
        {
            assert_eq!(parse_script(text).syntax_error.map(|(line, _)| line), Some(line), "{text}");
        }
        assert!(parse_script(&"(".repeat(100_000)).syntax_error.is_some());
        assert!(parse_script(&"$(".repeat(100_000)).syntax_error.is_some());
    }
}
