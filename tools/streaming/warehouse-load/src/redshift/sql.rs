//! What Redshift is asked to do for a load: one transaction.
//!
//! Nobody looks on while the statements run, so they judge themselves: a check
//! is a cast that fails, with what was found in the text, and takes the whole
//! transaction with it.

use database::load::quote_identifier;

use super::columns::Loaded;

/// Where COPY puts rows.
const STAGING: &str = "\"bareplane_staging\"";

/// Where they are as the table takes them, each key once.
const ROWS: &str = "\"bareplane_rows\"";

/// The column for the place of a row among those of its key.
const PLACE: &str = "\"bareplane_place\"";

/// The ledger's columns. Later releases add theirs at the end, with a default.
const LEDGER: [(&str, &str); 12] = [
    ("target", "VARCHAR(512) NOT NULL"),
    ("load_id", "VARCHAR(1024) NOT NULL"),
    ("source", "VARCHAR(2048) NOT NULL"),
    ("sha256", "VARCHAR(64) NOT NULL"),
    ("rows", "BIGINT NOT NULL"),
    ("inserted", "BIGINT NOT NULL"),
    ("updated", "BIGINT NOT NULL"),
    ("unchanged", "BIGINT NOT NULL"),
    ("superseded", "BIGINT NOT NULL"),
    ("rejected", "BIGINT NOT NULL"),
    ("loaded_at", "TIMESTAMP NOT NULL"),
    (VERSION, "INTEGER DEFAULT 1 NOT NULL"),
];

/// The column that says which form a line has; ledgers of the first release lack it.
pub(crate) const VERSION: &str = "version";

/// What a statement is for: what it means if it fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The ledger has the load already.
    New,
    Copy,
    /// COPY brought another number of rows.
    Complete,
    /// Numbers would be rounded.
    Exact,
    /// A key is null.
    Keyed,
    /// Two rows have one key, and nobody said which is newer.
    Single,
    /// The table has another number of rows of these keys.
    There,
    Other,
}

/// Where rows go.
#[derive(Debug)]
pub(crate) struct Sql {
    pub(crate) schema: String,
    pub(crate) table: String,
    pub(crate) ledger: String,
    /// Whether the ledger says which form its lines have.
    pub(crate) has_versions: bool,
    /// The columns that make two rows the same; none if nobody looks.
    pub(crate) key: Vec<String>,
    /// The column that says which of two rows is newer.
    pub(crate) version_field: Option<String>,
    pub(crate) role: String,
}

/// A load, as the ledger will have it.
#[derive(Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) id: &'a str,
    pub(crate) source: &'a str,
    pub(crate) sha256: &'a str,
    pub(crate) rows: u64,
}

impl Sql {
    fn target(&self) -> String {
        format!("{}.{}", quote_identifier(&self.schema), quote_identifier(&self.table))
    }

    fn ledger(&self) -> String {
        format!("{}.{}", quote_identifier(&self.schema), quote_identifier(&self.ledger))
    }

    /// What the ledger calls the table.
    pub(crate) fn name(&self) -> String {
        format!("{}.{}", self.schema, self.table)
    }

    /// The columns of the table and of the ledger.
    pub(crate) fn columns(&self) -> String {
        format!(
            "SELECT table_name, column_name, data_type, numeric_precision, numeric_scale, is_nullable, column_default \
             FROM svv_columns WHERE table_schema = {} AND table_name IN ({}, {}) ORDER BY ordinal_position",
            literal(&self.schema),
            literal(&self.table),
            literal(&self.ledger)
        )
    }

    pub(crate) fn make_ledger(&self) -> String {
        let columns = LEDGER.map(|(name, kind)| format!("{} {kind}", quote_identifier(name))).join(", ");
        format!("CREATE TABLE IF NOT EXISTS {} ({columns})", self.ledger())
    }

    /// Adds the columns that a ledger of an earlier release lacks.
    pub(crate) fn grow_ledger(&self, there: &[String]) -> Vec<String> {
        let lacking = LEDGER.iter().filter(|(name, _)| !there.iter().any(|there| there == name));
        let add = |(name, kind): &(&str, &str)| {
            format!("ALTER TABLE {} ADD COLUMN {} {kind}", self.ledger(), quote_identifier(name))
        };
        lacking.map(add).collect()
    }

    /// What the ledger has of the table's loads: all, or one.
    pub(crate) fn known(&self, id: Option<&str>) -> String {
        let one = id.map(|id| format!(" AND \"load_id\" = {}", literal(id))).unwrap_or_default();
        let version = if self.has_versions { quote_identifier(VERSION) } else { "1".to_owned() };
        format!(
            "SELECT \"load_id\", \"sha256\", \"rows\", \"inserted\", \"updated\", \"superseded\", {version} FROM {} \
             WHERE \"target\" = {}{one}",
            self.ledger(),
            literal(&self.name())
        )
    }

    /// A load, statement by statement.
    pub(crate) fn load(&self, entry: &Entry, manifest: &str, columns: &[Loaded]) -> Vec<(Step, String)> {
        // A snapshot is taken by the first statement that reads: whoever waits here sees what
        // the one before has committed.
        let mut all =
            vec![(Step::Other, format!("LOCK TABLE {}", self.ledger())), (Step::New, self.is_new(entry))];
        if entry.rows == 0 {
            all.push((Step::Other, self.note(entry)));
            return all;
        }
        let staged: Vec<_> = columns
            .iter()
            .map(|column| format!("{} {}", quote_identifier(&column.name), column.staged))
            .collect();
        all.push((Step::Other, format!("CREATE TEMP TABLE {STAGING} ({})", staged.join(", "))));
        all.push((Step::Copy, self.copy(manifest)));
        let came = "CAST(COUNT(*) AS VARCHAR) || ' rows'";
        all.push((Step::Complete, check(&format!("COUNT(*) = {}", entry.rows), came, STAGING)));
        let inexact = columns.iter().filter_map(|column| {
            column.back.as_ref().map(|back| format!("{} <> {back}", quote_identifier(&column.name)))
        });
        let inexact = inexact.collect::<Vec<_>>().join(" OR ");
        if !inexact.is_empty() {
            let rows = format!("{STAGING} WHERE {inexact}");
            all.push((Step::Exact, check("COUNT(*) = 0", came, &rows)));
        }
        if !self.key.is_empty() {
            let null = self.key.iter().map(|name| format!("{} IS NULL", quote_identifier(name)));
            let rows = format!("{STAGING} WHERE {}", null.collect::<Vec<_>>().join(" OR "));
            all.push((Step::Keyed, check("COUNT(*) = 0", came, &rows)));
            if self.version_field.is_none() {
                let keys = self.keys();
                let rows = format!(
                    "(SELECT {keys} FROM {STAGING} GROUP BY {keys} HAVING COUNT(*) > 1) AS \"twice\""
                );
                all.push((Step::Single, check("COUNT(*) = 0", came, &rows)));
            }
        }
        all.push((Step::Other, self.rows(columns)));
        all.push((Step::Other, self.note(entry)));
        if self.key.is_empty() {
            let names = list(columns, "");
            all.push((
                Step::Other,
                format!("INSERT INTO {} ({names}) SELECT {names} FROM {ROWS}", self.target()),
            ));
        } else {
            all.push((Step::Other, self.merge(columns)));
            let there = format!(
                "{} AS t WHERE EXISTS (SELECT 1 FROM {ROWS} AS s WHERE {})",
                self.target(),
                self.on("t", "s")
            );
            let there =
                format!("(SELECT COUNT(*) AS n FROM {there}) AS a, (SELECT COUNT(*) AS n FROM {ROWS}) AS b");
            all.push((Step::There, check("a.n = b.n", "CAST(a.n AS VARCHAR) || ' rows'", &there)));
        }
        all
    }

    fn is_new(&self, entry: &Entry) -> String {
        let rows = format!(
            "{} WHERE \"target\" = {} AND \"load_id\" = {}",
            self.ledger(),
            literal(&self.name()),
            literal(entry.id)
        );
        check("COUNT(*) = 0", "'loaded already'", &rows)
    }

    fn copy(&self, manifest: &str) -> String {
        let role = if self.role == "default" { "default".to_owned() } else { literal(&self.role) };
        format!("COPY {STAGING} FROM {} IAM_ROLE {role} FORMAT AS PARQUET MANIFEST", literal(manifest))
    }

    /// The staged rows as the table takes them; of those with one key the newest.
    fn rows(&self, columns: &[Loaded]) -> String {
        let value = |column: &Loaded| {
            let name = quote_identifier(&column.name);
            match &column.converted {
                Some(converted) => format!("{converted} AS {name}"),
                None => name,
            }
        };
        let values = columns.iter().map(value).collect::<Vec<_>>().join(", ");
        let Some(newer) = self.version_field.as_ref().filter(|_| !self.key.is_empty()) else {
            return format!("CREATE TEMP TABLE {ROWS} AS SELECT {values} FROM {STAGING}");
        };
        format!(
            "CREATE TEMP TABLE {ROWS} AS SELECT {} FROM (SELECT {values}, ROW_NUMBER() OVER (PARTITION BY {} \
             ORDER BY {} DESC NULLS LAST) AS {PLACE} FROM {STAGING}) AS \"all\" WHERE {PLACE} = 1",
            list(columns, ""),
            self.keys(),
            quote_identifier(newer)
        )
    }

    /// A line in the ledger (in the columns all releases know), with what the merge will do: afterwards nobody could tell.
    fn note(&self, entry: &Entry) -> String {
        let Entry { id, source, sha256, rows } = entry;
        let words = [&*self.name(), id, source, sha256].map(literal).join(", ");
        let (counts, from) = if self.key.is_empty() || *rows == 0 {
            (format!("{rows}, 0, 0, 0"), String::new())
        } else {
            let known = format!("{} AS t WHERE {}", self.target(), self.on("t", "s"));
            let known = format!("{ROWS} AS s WHERE EXISTS (SELECT 1 FROM {known})");
            let from = format!(
                " FROM (SELECT COUNT(*) AS n FROM {ROWS}) AS a, (SELECT COUNT(*) AS n FROM {known}) AS b"
            );
            (format!("a.n - b.n, b.n, 0, {rows} - a.n"), from)
        };
        format!(
            "INSERT INTO {} (\"target\", \"load_id\", \"source\", \"sha256\", \"rows\", \"inserted\", \"updated\", \
             \"unchanged\", \"superseded\", \"rejected\", \"loaded_at\") SELECT {words}, {rows}, {counts}, 0, GETDATE(){from}",
            self.ledger()
        )
    }

    /// Redshift's MERGE has both branches, no conditions in them, and no other name for its target.
    fn merge(&self, columns: &[Loaded]) -> String {
        let others = columns.iter().filter(|column| !self.key.contains(&column.name));
        let mut set: Vec<_> = others.map(|column| quote_identifier(&column.name)).collect();
        if set.is_empty() {
            set.push(quote_identifier(&self.key[0]));
        }
        let set = set.into_iter().map(|name| format!("{name} = s.{name}")).collect::<Vec<_>>().join(", ");
        format!(
            "MERGE INTO {} USING {ROWS} AS s ON {} WHEN MATCHED THEN UPDATE SET {set} \
             WHEN NOT MATCHED THEN INSERT ({}) VALUES ({})",
            self.target(),
            self.on(&quote_identifier(&self.table), "s"),
            list(columns, ""),
            list(columns, "s.")
        )
    }

    fn keys(&self) -> String {
        self.key.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ")
    }

    fn on(&self, one: &str, other: &str) -> String {
        let same = |name: &String| format!("{one}.{0} = {other}.{0}", quote_identifier(name));
        self.key.iter().map(same).collect::<Vec<_>>().join(" AND ")
    }
}

/// What the system has of rows a COPY could not take.
pub(crate) fn load_errors(query: i64) -> String {
    format!(
        "SELECT file_name, line_number, column_name, error_code, error_message FROM sys_load_error_detail \
         WHERE query_id = {query} ORDER BY start_time LIMIT 5"
    )
}

fn list(columns: &[Loaded], of: &str) -> String {
    columns
        .iter()
        .map(|column| format!("{of}{}", quote_identifier(&column.name)))
        .collect::<Vec<_>>()
        .join(", ")
}

/// A statement that fails unless `holds`, and says what was found.
fn check(holds: &str, found: &str, from: &str) -> String {
    format!("SELECT CAST(CASE WHEN {holds} THEN '0' ELSE {found} END AS INTEGER) FROM {from}")
}

/// How many rows a failed check has found; none if the database does not repeat its text.
pub(crate) fn found(why: &str) -> Option<u64> {
    let before = &why[..why.find(" rows")?];
    let digits = before.len() - before.bytes().rev().take_while(u8::is_ascii_digit).count();
    before[digits..].parse().ok()
}

/// Text in SQL. Redshift reads a backslash as the beginning of something else, `PostgreSQL` does not.
fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''").replace('\\', "' || CHR(92) || '"))
}

#[cfg(test)]
mod tests {
    use super::Step::{Complete, Copy, Keyed, New, Other, Single, There};
    use super::*;

    fn columns() -> Vec<Loaded> {
        let column = |name: &str, converted: Option<&str>| Loaded {
            name: name.into(),
            staged: "BIGINT".into(),
            converted: converted.map(str::to_owned),
            back: None,
        };
        vec![column("id", None), column("a\"); EVIL; --", Some("X"))]
    }

    fn load(key: &[&str], version_field: Option<&str>, rows: u64) -> Vec<(Step, String)> {
        let sql = Sql {
            schema: "s".into(),
            table: "t\"; EVIL".into(),
            ledger: "loads".into(),
            has_versions: true,
            key: key.iter().map(|&name| name.to_owned()).collect(),
            version_field: version_field.map(str::to_owned),
            role: "default".into(),
        };
        sql.load(&Entry { id: "x' OR '1\\'", source: "l", sha256: "", rows }, "s3://b/m", &columns())
    }

    #[test]
    fn a_hostile_name_stays_a_name() {
        for (_, statement) in load(&["id"], Some("a\"); EVIL; --"), 5) {
            let names: String = statement.split('\'').step_by(2).collect();
            let outside: String = names.split('"').step_by(2).collect();
            assert!(!outside.contains("EVIL"), "{statement}");
            assert!(!statement.contains('\\'), "{statement}");
        }
    }

    #[test]
    fn nothing_is_read_before_the_lock_and_nothing_copied_that_is_known() {
        let steps: Vec<_> = load(&["id"], None, 5).into_iter().map(|(step, _)| step).collect();
        assert_eq!(steps, [Other, New, Other, Copy, Complete, Keyed, Single, Other, Other, Other, There]);
        assert!(load(&[], None, 5)[0].1.starts_with("LOCK"));
        assert_eq!(load(&[], None, 0).len(), 3, "no rows, no file: COPY would fail");
    }

    #[test]
    fn what_a_check_has_found_is_read_from_its_failure() {
        assert_eq!(found(r#"invalid input syntax for type integer: "7500 rows""#), Some(7500));
        assert_eq!(
            found("Invalid digit, Value ' ', Pos 4, Type: Integer context: 12 rows query: 7"),
            Some(12)
        );
        assert_eq!(found("division by zero"), None);
        assert_eq!(found("no rows"), None);
    }
}
