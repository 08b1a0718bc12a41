//! What a `PostgreSQL` server is asked to do.

use database::load::{Column, Target, ValueType, quote_identifier, quote_literal};

/// The table rows are staged in.
const STAGING: &str = "pg_temp.\"bareplane_staging\"";

/// The statements of a load into a table.
#[derive(Debug)]
pub(crate) struct Sql {
    /// The table, quoted.
    target: String,
    /// What the ledger calls it.
    name: String,
    /// The ledger, quoted.
    ledger: String,
    columns: Vec<Column>,
    /// The columns that make two rows the same; none if nobody looks.
    key: Vec<String>,
    /// Which columns some rows of a merge lack, and which all do.
    lacked: Vec<bool>,
    absent: Vec<bool>,
    is_partitioned: bool,
    /// The staging table's columns for the place of a row in its load, the numbers of the columns it
    /// lacks, and the row itself where it may have to be put aside for that.
    line: String,
    lacks: String,
    row: String,
}

impl Sql {
    pub(crate) fn new(target: &Target, ledger: &str, columns: Vec<Column>, key: &[String]) -> Self {
        let free = |name: &str| {
            let mut name = name.to_owned();
            while target.columns.iter().any(|column| column.name == name) {
                name.insert(0, '_');
            }
            name
        };
        Self {
            target: format!("{}.{}", quote_identifier(&target.schema), quote_identifier(&target.table)),
            name: format!("{}.{}", target.schema, target.table),
            ledger: format!("{}.{}", quote_identifier(&target.schema), quote_identifier(ledger)),
            lacked: vec![false; columns.len()],
            absent: vec![false; columns.len()],
            columns,
            key: key.to_vec(),
            is_partitioned: target.is_partitioned,
            line: free("_line"),
            lacks: free("_lacks"),
            row: free("_row"),
        }
    }

    /// All rows of a merge are known: which columns any had, and which any lacked. What nobody sent is
    /// left to the table.
    pub(crate) fn settle(&mut self, had: &[bool], lacked: &[bool]) {
        self.absent = had.iter().map(|had| !had).collect();
        self.lacked = had.iter().zip(lacked).map(|(had, lacked)| *had && *lacked).collect();
    }

    pub(crate) fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Nobody else loads into the table meanwhile.
    pub(crate) fn alone(&self) -> String {
        lock(&format!("load {}", self.name))
    }

    /// Nobody else makes the ledger meanwhile: IF NOT EXISTS does not see who is at it.
    pub(crate) fn alone_with_ledger(&self) -> String {
        lock(&format!("ledger {}", self.ledger))
    }

    /// The names of the ledger's columns; none if there is no ledger.
    pub(crate) fn ledger_columns(&self) -> String {
        format!(
            "SELECT attname FROM pg_catalog.pg_attribute WHERE attrelid = pg_catalog.to_regclass({}) \
             AND attnum > 0 AND NOT attisdropped",
            quote_literal(&self.ledger)
        )
    }

    pub(crate) fn make_ledger(&self) -> String {
        let columns = LEDGER.map(|(name, kind)| format!("{name} {kind}")).join(", ");
        format!("CREATE TABLE IF NOT EXISTS {} ({columns}, PRIMARY KEY (target, load_id))", self.ledger)
    }

    /// Adds the columns that a ledger of an earlier release lacks; `None` if it has them all.
    pub(crate) fn grow_ledger(&self, there: &[String]) -> Option<String> {
        let lacking = LEDGER.iter().filter(|(name, _)| !there.iter().any(|there| there == name));
        let added: Vec<_> =
            lacking.map(|(name, kind)| format!("ADD COLUMN IF NOT EXISTS {name} {kind}")).collect();
        (!added.is_empty()).then(|| format!("ALTER TABLE {} {}", self.ledger, added.join(", ")))
    }

    /// What the ledger knows of a load. It may lack the version still.
    pub(crate) fn known(&self, load_id: &str) -> String {
        format!(
            "SELECT sha256, rows, inserted, updated, unchanged, superseded, rejected, \
             pg_catalog.to_jsonb(l) ->> 'version', source FROM {} l WHERE target = {} AND load_id = {}",
            self.ledger,
            quote_literal(&self.name),
            quote_literal(load_id)
        )
    }

    /// Names no column that an earlier release lacks: the others have defaults, and two releases may
    /// load side by side.
    pub(crate) fn note(&self, load: &streaming_records::Load) -> String {
        let streaming_records::Load { rows, inserted, updated, unchanged, superseded, rejected, .. } = load;
        let words = [&self.name, &load.load_id, &load.source, &load.sha256].map(|text| quote_literal(text));
        format!(
            "INSERT INTO {} (target, load_id, source, sha256, rows, inserted, updated, unchanged, superseded, rejected) \
             VALUES ({}, {rows}, {inserted}, {updated}, {unchanged}, {superseded}, {rejected})",
            self.ledger,
            words.join(", ")
        )
    }

    /// A staging table of the columns that are loaded.
    pub(crate) fn stage(&self) -> String {
        let own = if self.key.is_empty() {
            String::new()
        } else {
            let [line, lacks, row] = self.own();
            format!(", 0::bigint AS {line}, NULL::smallint[] AS {lacks}, NULL::text AS {row}")
        };
        format!(
            "CREATE TEMP TABLE \"bareplane_staging\" ON COMMIT DROP AS SELECT {}{own} FROM {} WITH NO DATA",
            self.list(""),
            self.target
        )
    }

    /// Rows, into the staging table or at once into the other.
    pub(crate) fn copy(&self, staged: bool) -> String {
        match (staged, self.key.is_empty()) {
            (false, _) => format!("COPY {} ({}) FROM STDIN", self.target, self.list("")),
            (true, true) => format!("COPY {STAGING} ({}) FROM STDIN", self.list("")),
            (true, false) => {
                format!("COPY {STAGING} ({}, {}) FROM STDIN", self.list(""), self.own().join(", "))
            }
        }
    }

    pub(crate) fn append(&self) -> String {
        let list = self.list("");
        format!("INSERT INTO {} ({list}) {}SELECT {list} FROM {STAGING}", self.target, self.insists())
    }

    /// Numbers the database gives itself are taken from a copy only if it insists.
    fn insists(&self) -> &'static str {
        let insists = self.loaded().any(|column| column.is_identity);
        if insists { "OVERRIDING SYSTEM VALUE " } else { "" }
    }

    /// Whether a row that lacks something is not the only one of its key.
    pub(crate) fn repeats(&self) -> Option<String> {
        let ([_, lacks, _], keys) = (self.own(), self.keys());
        let asked = || {
            format!(
                "SELECT count(*) FROM (SELECT FROM {STAGING} GROUP BY {keys} \
                 HAVING count(*) > 1 AND bool_or({lacks} IS NOT NULL) LIMIT 1) k"
            )
        };
        self.lacked.contains(&true).then(asked)
    }

    /// What a row lacks, an earlier one of its key in the load may have: the last that has it counts.
    pub(crate) fn fold(&self) -> Vec<String> {
        let ([line, lacks, _], keys) = (self.own(), self.keys());
        let fold = |(name, number): (String, usize)| {
            format!(
                "UPDATE {STAGING} s SET {name} = e.{name}, {lacks} = array_remove(s.{lacks}, {number}::smallint) \
                 FROM (SELECT {keys}, max({line}) AS {line} FROM {STAGING} WHERE {lacks} IS NULL OR {number} <> ALL ({lacks}) \
                 GROUP BY {keys}) g JOIN {STAGING} e ON e.{line} = g.{line} \
                 WHERE {} AND {number} = ANY (s.{lacks}) AND s.{line} > g.{line}",
                self.on("s", "g")
            )
        };
        self.lacking().map(fold).collect()
    }

    /// What a row still lacks, the table may have: not sent is not null. Its rows are kept from others
    /// until the merge is done.
    pub(crate) fn fill(&self) -> Option<String> {
        let [_, lacks, _] = self.own();
        let set: Vec<_> = self
            .lacking()
            .map(|(name, number)| {
                format!("{name} = CASE WHEN {number} = ANY (s.{lacks}) THEN t.{name} ELSE s.{name} END")
            })
            .collect();
        let names: Vec<_> = self.lacking().map(|(name, _)| format!(", t.{name}")).collect();
        let keys: Vec<_> = self.key.iter().map(|name| format!("t.{}", quote_identifier(name))).collect();
        self.lacks_any().then(|| {
            format!(
                "UPDATE {STAGING} s SET {}{lacks} = NULL FROM (SELECT {}{} FROM {} t JOIN {STAGING} l ON {} \
                 WHERE l.{lacks} IS NOT NULL FOR UPDATE OF t) t WHERE s.{lacks} IS NOT NULL AND {}",
                set.iter().map(|set| format!("{set}, ")).collect::<String>(),
                keys.join(", "),
                names.concat(),
                self.target,
                self.on("t", "l"),
                self.on("s", "t")
            )
        })
    }

    /// Takes out the new rows that lack what their column cannot do without: line, column and row.
    pub(crate) fn short(&self) -> Option<String> {
        let [line, lacks, row] = self.own();
        let needed = self.columns.iter().enumerate().filter(|(at, column)| {
            column.not_null
                && !(column.has_default && self.absent[*at])
                && (self.absent[*at] || self.lacked[*at])
        });
        let numbers: Vec<_> = needed.map(|(at, _)| (at + 1).to_string()).collect();
        let numbers = numbers.join(", ");
        (!numbers.is_empty()).then(|| {
            format!(
                "WITH short AS (DELETE FROM {STAGING} WHERE {lacks} && ARRAY[{numbers}]::smallint[] RETURNING *) \
                 SELECT {line}, (SELECT min(n) FROM unnest({lacks}) n WHERE n IN ({numbers})), {row} FROM short ORDER BY {line}"
            )
        })
    }

    /// Whether any row lacks anything.
    fn lacks_any(&self) -> bool {
        self.lacked.iter().chain(&self.absent).any(|lacks| *lacks)
    }

    /// The columns some rows lack, with their numbers from 1.
    fn lacking(&self) -> impl Iterator<Item = (String, usize)> {
        let columns = self.columns.iter().zip(&self.lacked).enumerate();
        columns
            .filter(|(_, (_, lacked))| **lacked)
            .map(|(at, (column, _))| (quote_identifier(&column.name), at + 1))
    }

    /// The columns some rows have.
    fn loaded(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().zip(&self.absent).filter(|(_, absent)| !**absent).map(|(column, _)| column)
    }

    /// The staging table's own columns.
    fn own(&self) -> [String; 3] {
        [&self.line, &self.lacks, &self.row].map(|name| quote_identifier(name))
    }

    /// How many staged rows have one of their key in the table: a partitioned one cannot tell, once
    /// they are merged, which were new.
    pub(crate) fn present(&self) -> Option<String> {
        let on = self.on("s", "t");
        let asked = || {
            format!(
                "SELECT count(*) FROM {STAGING} s WHERE EXISTS (SELECT FROM {} t WHERE {on})",
                self.target
            )
        };
        self.is_partitioned.then(asked)
    }

    /// The server has never seen the staging table: it is told how large it is.
    pub(crate) fn weigh() -> String {
        format!("ANALYZE {STAGING}")
    }

    /// Of rows with one key the last stays. Each is held against that one alone, not against all
    /// others of its key: they may be many.
    pub(crate) fn supersede(&self) -> String {
        let (line, keys) = (quote_identifier(&self.line), self.keys());
        format!(
            "DELETE FROM {STAGING} a USING (SELECT {keys}, max({line}) AS {line} FROM {STAGING} GROUP BY {keys}) b \
             WHERE {} AND a.{line} < b.{line}",
            self.on("a", "b")
        )
    }

    /// Puts the staged rows into the table; tells how many were new and how many took another's place,
    /// or, of a partitioned one, how many did either.
    pub(crate) fn merge(&self) -> String {
        // A number the database gave stays.
        let others =
            || self.loaded().filter(|column| !self.key.contains(&column.name) && !column.is_identity);
        let action = if others().next().is_none() {
            "DO NOTHING".to_owned()
        } else {
            let set = others().map(|column| {
                let name = quote_identifier(&column.name);
                format!("{name} = excluded.{name}")
            });
            let row = |of: &str| {
                let values = others().map(|column| comparable(of, column)).collect::<Vec<_>>();
                format!("ROW({})", values.join(", "))
            };
            format!(
                "DO UPDATE SET {} WHERE {} IS DISTINCT FROM {}",
                set.collect::<Vec<_>>().join(", "),
                row("t"),
                row("excluded")
            )
        };
        let list: Vec<_> = self.loaded().map(|column| quote_identifier(&column.name)).collect();
        let (list, keys) = (list.join(", "), self.keys());
        // Up to PostgreSQL 15 a statement on a partitioned table cannot return xmax.
        let fresh = if self.is_partitioned { "true" } else { "t.xmax = 0" };
        format!(
            "WITH merged AS (INSERT INTO {} AS t ({list}) {}SELECT {list} FROM {STAGING} ORDER BY {keys} ON CONFLICT ({keys}) {action} \
             RETURNING ({fresh}) AS fresh) SELECT count(*) FILTER (WHERE fresh), count(*) FILTER (WHERE NOT fresh) FROM merged",
            self.target,
            self.insists(),
        )
    }

    /// How many staged rows have no row of their key in the table.
    pub(crate) fn astray(&self) -> String {
        format!(
            "SELECT count(*) FROM {STAGING} s WHERE NOT EXISTS (SELECT FROM {} t WHERE {})",
            self.target,
            self.on("s", "t")
        )
    }

    /// Whether the database itself keeps the key unique.
    pub(crate) fn unique(&self) -> String {
        let names = self.key.iter().map(|name| quote_literal(name)).collect::<Vec<_>>().join(", ");
        format!(
            "SELECT 1 FROM pg_catalog.pg_index i WHERE i.indrelid = {}::pg_catalog.regclass AND i.indisunique \
             AND i.indisvalid AND i.indimmediate AND i.indpred IS NULL AND i.indexprs IS NULL AND ARRAY(SELECT a.attname::text \
             FROM pg_catalog.pg_attribute a WHERE a.attrelid = i.indrelid \
             AND a.attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1]) ORDER BY 1) = \
             ARRAY(SELECT unnest(ARRAY[{names}]::text[]) ORDER BY 1)",
            quote_literal(&self.target)
        )
    }

    /// What a load asks for, in order.
    pub(crate) fn all(&self, staged: bool) -> Vec<String> {
        let mut all = Vec::new();
        if staged {
            all.push(self.stage());
        }
        all.push(self.copy(staged));
        if !self.key.is_empty() {
            all.push(Self::weigh());
            all.extend(self.fold());
            all.push(self.supersede());
            all.extend(self.fill().into_iter().chain(self.short()).chain(self.present()));
            all.extend([self.merge(), self.astray()]);
        } else if staged {
            all.push(self.append());
        }
        all
    }

    fn list(&self, of: &str) -> String {
        let names = self.columns.iter().map(|column| format!("{of}{}", quote_identifier(&column.name)));
        names.collect::<Vec<_>>().join(", ")
    }

    fn keys(&self) -> String {
        self.key.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ")
    }

    fn on(&self, one: &str, other: &str) -> String {
        let same = |name: &String| {
            let name = quote_identifier(name);
            format!("{one}.{name} = {other}.{name}")
        };
        self.key.iter().map(same).collect::<Vec<_>>().join(" AND ")
    }
}

/// The ledger's columns. Later releases add theirs at the end, with a default.
const LEDGER: [(&str, &str); 12] = [
    ("target", "text NOT NULL"),
    ("load_id", "text NOT NULL"),
    ("source", "text NOT NULL"),
    ("sha256", "text NOT NULL"),
    ("rows", "bigint NOT NULL"),
    ("inserted", "bigint NOT NULL"),
    ("updated", "bigint NOT NULL"),
    ("unchanged", "bigint NOT NULL"),
    ("superseded", "bigint NOT NULL"),
    ("rejected", "bigint NOT NULL"),
    ("loaded_at", "timestamptz NOT NULL DEFAULT now()"),
    ("version", "integer NOT NULL DEFAULT 1"),
];

/// Waits until nobody else has the lock of that name, and keeps it until the transaction ends.
fn lock(name: &str) -> String {
    let name = quote_literal(&format!("bareplane {name}"));
    format!("SELECT pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended({name}, 0))")
}

/// A value that can be compared: not every type has an equality.
fn comparable(of: &str, column: &Column) -> String {
    let name = quote_identifier(&column.name);
    match column.value_type {
        ValueType::Json => format!("{of}.{name}::jsonb"),
        ValueType::Other => format!("{of}.{name}::text"),
        _ => format!("{of}.{name}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(name: &str, holds: ValueType) -> Column {
        Column {
            name: name.into(),
            sql_type: String::new(),
            value_type: holds,
            is_array: false,
            not_null: false,
            has_default: false,
            is_generated: false,
            is_identity: false,
        }
    }

    fn sql(names: &[&str], key: &[&str]) -> Sql {
        let columns: Vec<_> = names.iter().map(|name| column(name, ValueType::Text(None))).collect();
        let target = Target {
            schema: "s".into(),
            table: "t\"; EVIL".into(),
            columns: columns.clone(),
            is_partitioned: false,
        };
        let key: Vec<_> = key.iter().map(|&name| name.to_owned()).collect();
        Sql::new(&target, "loads", columns, &key)
    }

    #[test]
    fn a_hostile_name_stays_a_name() {
        let hostile = "a\"); EVIL x; --";
        let sql = sql(&[hostile, "b'"], &[hostile]);
        for statement in sql.all(true) {
            let outside: String = statement.split('"').step_by(2).collect();
            assert!(!outside.contains("EVIL"), "{statement}");
        }
        assert!(sql.known("x' OR '1").contains("load_id = 'x'' OR ''1'"));
    }

    #[test]
    fn a_ledger_gains_what_it_lacks_and_nothing_else() {
        let sql = sql(&["a"], &[]);
        let all: Vec<_> = LEDGER.iter().map(|(name, _)| (*name).to_owned()).collect();
        assert_eq!(sql.grow_ledger(&all), None);
        assert_eq!(
            sql.grow_ledger(&all[..11]).as_deref(),
            Some("ALTER TABLE \"s\".\"loads\" ADD COLUMN IF NOT EXISTS version integer NOT NULL DEFAULT 1")
        );
    }

    #[test]
    fn the_column_of_lines_is_none_of_the_tables() {
        assert!(sql(&["_line", "__line"], &["_line"]).stage().contains("0::bigint AS \"___line\""));
    }

    #[test]
    fn a_table_of_keys_alone_is_merged_too() {
        assert!(sql(&["a"], &["a"]).merge().contains("ON CONFLICT (\"a\") DO NOTHING"));
    }

    #[test]
    fn a_row_is_held_against_the_last_of_its_key_alone() {
        assert_eq!(
            sql(&["a", "b"], &["a"]).supersede(),
            "DELETE FROM pg_temp.\"bareplane_staging\" a USING (SELECT \"a\", max(\"_line\") AS \"_line\" \
             FROM pg_temp.\"bareplane_staging\" GROUP BY \"a\") b WHERE a.\"a\" = b.\"a\" AND a.\"_line\" < b.\"_line\""
        );
    }

    #[test]
    fn what_has_no_equality_is_compared_as_something_that_has() {
        assert_eq!(comparable("t", &column("j", ValueType::Json)), "t.\"j\"::jsonb");
        assert_eq!(comparable("t", &column("p", ValueType::Other)), "t.\"p\"::text");
    }
}
