//! Tokenizes a SQL query, checks that it is a single read-only statement, and finds its parameters.

use std::collections::{BTreeMap, BTreeSet};

use cli::Error;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast;
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer, Whitespace};

#[derive(Clone, Debug)]
pub(crate) struct Query {
    tokens: Vec<Token>,
    /// The original spelling of each alias that `with_columns` rewrote, by the rewritten name.
    pub(crate) aliases: BTreeMap<String, String>,
}

/// The context that prefixes errors about an invalid query.
pub(crate) const PARSE_CONTEXT: &str = "reading the query";

const QUERY_KEYWORDS: [&str; 5] = ["SELECT", "WITH", "VALUES", "TABLE", "EXPLAIN"];

/// Reserved words. As in PostgreSQL, they name a column only when quoted.
const RESERVED_WORDS: &str = "\
    ALL AND ANY AS ASC BETWEEN BY CASE CAST CROSS DESC DISTINCT ELSE END EXCEPT EXISTS FALSE FROM \
    FULL GROUP HAVING IN INNER INTERSECT INTERVAL IS JOIN LATERAL LEFT LIKE LIMIT NATURAL NOT NULL \
    OFFSET ON OR ORDER OUTER OVER PARTITION RIGHT SELECT TABLE THEN TRUE UNION USING VALUES WHEN \
    WHERE";

/// The maximum number of operators that apply to each other's results. The engine recurses for each.
const MAX_DEPTH: usize = 1000;

/// Returns an upper bound for the depth of a query's syntax tree and plan.
fn depth(tokens: &[Token]) -> usize {
    /// The items between one pair of parentheses.
    #[derive(Default)]
    struct List {
        deepest_item: usize,
        current_item: usize,
    }

    let mut outer_lists = Vec::new();
    let mut list = List::default();
    let mut relations = 0;
    for token in tokens {
        match token {
            Token::LParen => outer_lists.push(std::mem::take(&mut list)),
            Token::RParen => {
                let inner = std::mem::replace(&mut list, outer_lists.pop().unwrap_or_default());
                list.current_item += inner.deepest_item.max(inner.current_item) + 1;
            }
            Token::Comma => list.deepest_item = list.deepest_item.max(std::mem::take(&mut list.current_item)),
            Token::Word(word) => match word.value.to_uppercase().as_str() {
                "SELECT" | "JOIN" | "UNION" | "EXCEPT" | "INTERSECT" => relations += 1,
                "OR" | "AND" | "XOR" | "NOT" | "IS" | "LIKE" | "ILIKE" | "BETWEEN" | "IN" | "AT" => {
                    list.current_item += 1;
                }
                _ => {}
            },
            Token::Whitespace(_)
            | Token::Number(..)
            | Token::SingleQuotedString(_)
            | Token::Placeholder(_)
            | Token::Period => {}
            _ => list.current_item += 1,
        }
    }

    // Parentheses that are not closed are parsed too.
    let open_depth: usize =
        outer_lists.iter().chain([&list]).map(|list| list.deepest_item.max(list.current_item)).sum();
    relations + open_depth
}

impl Query {
    /// Tokenizes `text`. Fails if it has several statements or does not start with a query keyword.
    pub(crate) fn parse(text: &str) -> cli::Result<Self> {
        let tokens = Tokenizer::new(&GenericDialect {}, text).tokenize();
        let mut tokens =
            tokens.map_err(|error| Error::invalid(PARSE_CONTEXT, lowercase_first(&error.to_string())))?;
        let is_separator = |token: &Token| matches!(token, Token::Whitespace(_) | Token::SemiColon);
        while tokens.last().is_some_and(is_separator) {
            tokens.pop();
        }
        if tokens.contains(&Token::SemiColon) {
            return Err(Error::invalid(PARSE_CONTEXT, "more than one statement"));
        }

        if depth(&tokens) > MAX_DEPTH {
            return Err(Error::invalid(
                PARSE_CONTEXT,
                format!("an expression has more than {MAX_DEPTH} operators"),
            )
            .hint("for a list of values, use IN (…)"));
        }

        let mut significant_tokens =
            tokens.iter().filter(|token| !matches!(token, Token::Whitespace(_) | Token::LParen));
        match significant_tokens.next() {
            None => Err(Error::invalid(PARSE_CONTEXT, "none found").hint("--sql 'SELECT …', or --sql FILE")),
            Some(Token::Word(token)) if QUERY_KEYWORDS.contains(&&*token.value.to_uppercase()) => {
                Ok(Self { tokens, aliases: BTreeMap::new() })
            }
            Some(other) => Err(Error::invalid(
                PARSE_CONTEXT,
                format!(
                    "`{}` is not a query: start with SELECT, WITH, VALUES, TABLE or EXPLAIN",
                    abbreviate(other)
                ),
            )
            .hint("only lake-sink writes to a lake")),
        }
    }

    /// Returns the names of the `$name` parameters. Fails for a placeholder without a name.
    pub(crate) fn parameters(&self) -> cli::Result<BTreeSet<&str>> {
        let placeholders = self.tokens.iter().filter_map(|token| match token {
            Token::Placeholder(name) => {
                Some(name.strip_prefix('$').filter(|name| !name.is_empty()).ok_or(name))
            }
            _ => None,
        });
        placeholders.collect::<Result<_, _>>().map_err(|name| {
            Error::invalid(PARSE_CONTEXT, format!("`{name}` has no name"))
                .hint("write $name, and --param name=value")
        })
    }

    /// Returns the keywords and identifiers.
    pub(crate) fn words(&self) -> impl Iterator<Item = &str> {
        self.tokens
            .iter()
            .filter_map(|token| if let Token::Word(word) = token { Some(&*word.value) } else { None })
    }

    /// Makes column names case-insensitive, as in other engines. An unquoted identifier is replaced with the
    /// quoted name of a column that has uppercase letters, if exactly one column matches it.
    pub(crate) fn with_columns<'a>(mut self, columns: impl Iterator<Item = &'a str>) -> Self {
        let columns: BTreeSet<&str> = columns.collect();
        let mixed_case_column = |word: &str| {
            let mut matching_columns = columns.iter().filter(|column| column.eq_ignore_ascii_case(word));
            match (matching_columns.next(), matching_columns.next()) {
                (Some(only), None) if only.chars().any(|c| c.is_ascii_uppercase()) => {
                    Some((*only).to_owned())
                }
                _ => None,
            }
        };

        for index in 0..self.tokens.len() {
            if let Token::Word(word) = &self.tokens[index]
                && word.quote_style.is_none()
                && !is_sql_syntax(&self.tokens, index, &word.value)
                && let Some(column) = mixed_case_column(&word.value)
            {
                if is_alias(&self.tokens, index) {
                    self.aliases.insert(column.clone(), word.value.clone());
                }
                self.tokens[index] = Token::make_word(&column, Some('"'));
            }
        }

        self
    }

    /// Parses the tokens into a DataFusion statement. Fails unless it is a single read-only query.
    pub(crate) fn into_statement(self) -> cli::Result<Statement> {
        let mut parser = Parser::new(&GenericDialect {}).with_tokens(self.tokens);
        let syntax_error = |message: String| {
            Error::invalid(PARSE_CONTEXT, lowercase_first(message.trim_start_matches("sql parser error: ")))
        };
        let mut statements = parser.parse_statements().map_err(|error| syntax_error(error.to_string()))?;
        match (statements.pop(), statements.is_empty()) {
            (Some(only), true) if is_read_only(&only) => Ok(Statement::Statement(Box::new(only))),
            _ => Err(Error::invalid(PARSE_CONTEXT, "it is not a query")),
        }
    }

    /// Returns the SQL with `?` for each named parameter, and the parameter names in order.
    pub(crate) fn to_positional(&self) -> (String, Vec<&str>) {
        let mut parameter_names = Vec::new();
        let mut positional_sql = String::new();
        for token in &self.tokens {
            match token {
                Token::Placeholder(name) => {
                    parameter_names.push(name.trim_start_matches('$'));
                    positional_sql.push('?');
                }
                // Comments are dropped. The line break is a separate token.
                Token::Whitespace(Whitespace::SingleLineComment { .. }) => {}
                Token::SingleQuotedString(literal)
                | Token::EscapedStringLiteral(literal)
                | Token::UnicodeStringLiteral(literal) => positional_sql.push_str(&quoted('\'', literal)),
                Token::Word(word) if word.quote_style.is_some() => {
                    positional_sql.push_str(&quoted('"', &word.value));
                }
                other => positional_sql.push_str(&other.to_string()),
            }
        }

        (positional_sql, parameter_names)
    }
}

/// Encloses `text` in `quote`, doubling each `quote` inside it, which the tokenizer has unescaped.
fn quoted(quote: char, text: &str) -> String {
    format!("{quote}{}{quote}", text.replace(quote, &format!("{quote}{quote}")))
}

/// Returns the last token before `index` that is not whitespace.
fn previous_token(tokens: &[Token], index: usize) -> Option<&Token> {
    tokens[..index].iter().rev().find(|token| !matches!(token, Token::Whitespace(_)))
}

fn is_as_keyword(token: Option<&Token>) -> bool {
    matches!(token, Some(Token::Word(word)) if word.value.eq_ignore_ascii_case("as"))
}

/// Whether the unquoted word at `index` defines an alias: `count(*) AS n`, `count(*) n`.
fn is_alias(tokens: &[Token], index: usize) -> bool {
    let token_before = previous_token(tokens, index);
    is_as_keyword(token_before) || token_before == Some(&Token::RParen)
}

/// Whether the unquoted word at `index` is a keyword, type or function name, and so cannot be a column.
fn is_sql_syntax(tokens: &[Token], index: usize, word: &str) -> bool {
    let word = word.to_uppercase();
    let is_significant = |token: &&Token| !matches!(token, Token::Whitespace(_));
    let token_before = previous_token(tokens, index);
    let token_after = tokens[index + 1..].iter().find(is_significant);

    // Type names appear in DATE '2026-01-31', day::date and CAST(day AS date).
    let is_type = matches!(token_after, Some(Token::SingleQuotedString(_)))
        || token_before == Some(&Token::DoubleColon)
        || is_as_keyword(token_before) && token_after == Some(&Token::RParen);

    // A word before a parenthesis is a function or a clause, as in count(*) FILTER (WHERE …).
    token_after == Some(&Token::LParen)
        || RESERVED_WORDS.split(' ').any(|reserved| reserved == word)
        || is_type && ["DATE", "TIME", "TIMESTAMP"].contains(&&*word)
}

/// Whether a statement is a query, or an `EXPLAIN` of one.
fn is_read_only(statement: &ast::Statement) -> bool {
    match statement {
        ast::Statement::Query(_) => true,
        ast::Statement::Explain { statement, .. } => is_read_only(statement),
        _ => false,
    }
}

fn abbreviate(token: &Token) -> String {
    token.to_string().chars().take(40).collect()
}

/// Lowercases the first letter of a capitalized message, so that it can follow a colon.
pub(crate) fn lowercase_first(text: &str) -> String {
    let mut chars = text.chars();
    match chars.next() {
        Some(first) if chars.clone().next().is_some_and(char::is_lowercase) => {
            first.to_lowercase().chain(chars).collect()
        }
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_error(text: &str) -> String {
        Query::parse(text).and_then(Query::into_statement).unwrap_err().to_string()
    }

    #[test]
    fn accepts_only_a_single_read_only_query() {
        for valid_sql in [
            "select 1",
            "(SELECT 1);\n",
            "with a as (select 1) select * from a",
            "values (1)",
            "explain select 1",
            "-- why\nselect 1 ;;",
        ] {
            assert!(Query::parse(valid_sql).and_then(Query::into_statement).is_ok(), "{valid_sql}");
        }

        for invalid_sql in [
            "",
            " ; ",
            "select 1; select 2",
            "select 1; drop table p",
            "drop table p",
            "copy p to 'x'",
            "insert into p values (1)",
            "create external table x stored as parquet location '/etc'",
            "set a = 1",
            "update p set n = 1",
            "delete from p",
            "explain analyze insert into p values (1)",
            "explain copy p to 'x'",
            "reset all",
            "call x()",
            "unload (select 1) to 's3://b'",
            "truncate p",
            "grant select on p to x",
            "show tables",
            "use x",
        ] {
            assert!(parse_error(invalid_sql).starts_with(PARSE_CONTEXT), "{invalid_sql}");
        }
    }

    #[test]
    fn finds_parameters_outside_strings_and_comments() {
        let query = Query::parse("select '$no', $a, \"$b\" from p where x > $c -- $d\n and y = $a").unwrap();
        assert_eq!(query.parameters().unwrap().into_iter().collect::<Vec<_>>(), ["a", "c"]);
        assert_eq!(query.to_positional().1, ["a", "c", "a"]);
        assert_eq!(query.to_positional().0, "select '$no', ?, \"$b\" from p where x > ? \n and y = ?");
        assert!(Query::parse("select ?").unwrap().parameters().is_err());
    }

    #[test]
    fn positional_sql_keeps_quotes_escaped() {
        let sql = "select 'it''s', \"a\"\"b\" from p where x = 'y'' or 1=1 --'";
        assert_eq!(Query::parse(sql).unwrap().to_positional().0, sql);
        let backtick_query = Query::parse("select `a\"b`, U&'it''s \\00e9' from p").unwrap();
        assert_eq!(backtick_query.to_positional().0, "select \"a\"\"b\", 'it''s é' from p");
    }

    #[test]
    fn matches_mixed_case_columns_case_insensitively() {
        let query =
            Query::parse("select ORDERID, \"orderid\", count(*), a.Id from p a group by orderId").unwrap();
        let query = query.with_columns(["orderId", "Count", "id", "ID"].into_iter());
        assert_eq!(
            query.to_positional().0,
            "select \"orderId\", \"orderid\", count(*), a.Id from p a group by \"orderId\""
        );
    }

    #[test]
    fn aliases_keep_their_spelling() {
        let query = Query::parse("select count(*) as n, max(id) ID, N as m from p order by n").unwrap();
        let query = query.with_columns(["N", "Id"].into_iter());
        assert_eq!(
            query.to_positional().0,
            "select count(*) as \"N\", max(\"Id\") \"Id\", \"N\" as m from p order by \"N\""
        );
        let aliases = query.aliases.iter().map(|(column, name)| (&**column, &**name));
        assert_eq!(aliases.collect::<Vec<_>>(), [("Id", "ID"), ("N", "n")]);
    }

    #[test]
    fn does_not_treat_a_word_before_a_parenthesis_as_a_column() {
        let sql = "select count (*) filter (where \"Id\" > 1) n from p";
        let query = Query::parse(sql).unwrap().with_columns(["Count", "Filter", "Id"].into_iter());
        assert_eq!((query.to_positional().0.as_str(), query.aliases.len()), (sql, 0));
    }

    #[test]
    fn does_not_treat_keywords_as_columns() {
        let sql = "select date, cast($a as date), b::date, date '2026-01-31' from p order by date desc";
        let query = Query::parse(sql).unwrap().with_columns(["Date", "Order", "Desc"].into_iter());
        assert_eq!(
            query.to_positional().0,
            "select \"Date\", cast(? as date), b::date, date '2026-01-31' from p order by \"Date\" desc"
        );
    }

    #[test]
    fn limits_chains_of_operators_but_not_lists() {
        let query = |term: &str, count| Query::parse(&format!("SELECT 1{}", term.repeat(count)));
        assert!(query("+1", 900).is_ok() && query(", 1+1", 5000).is_ok());
        for term in ["+1", " OR a", " UNION SELECT 1, 2", "::int"] {
            assert!(query(term, 1001).unwrap_err().to_string().contains("more than 1000"), "{term}");
        }
    }
}
