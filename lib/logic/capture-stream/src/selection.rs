//! Compares the `tables` and `rules` of a capture with the relations of its database.
//!
//! An entry matches a relation by its listed name, with its schema, or in quotes. Any other likeness is a guess, which
//! never publishes a table, and withholds one if the entry was to hide something. If there is no guess, any table may be
//! meant, so the first run is refused.

use std::collections::BTreeMap;

use pipeline::{Capture, TableRules};
use streaming_records::Relation;
use values::wildcard;

use crate::similar::{find_meant, nearly_matches, unquote};
use crate::{HiddenTable, Problem, TableState};

static NO_RULES: TableRules = TableRules { columns: Vec::new(), clean: Vec::new() };
/// The hidden tables are stored in one message.
const MAX_HIDDEN_TABLES: usize = 2000;

/// What a capture does with a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision<'a> {
    /// Publishes it, with its entry of `rules` if it has one.
    Publish(Option<&'a TableRules>),
    /// Leaves it out by this exclusion, or since no entry selects it.
    LeaveOut(Option<&'a str>),
    /// Stops it, since the document may be meant to hide it.
    Withhold(Problem),
    /// Reports that the database has no table of this name.
    Missing(Problem),
}

/// The result of the comparison.
#[derive(Debug)]
pub struct Selection<'a> {
    /// The capture that was compared.
    pub capture: &'a Capture,
    /// All tables, and what else the document names.
    pub tables: BTreeMap<String, Decision<'a>>,
    /// The patterns and exclusions that match nothing.
    pub unmatched: Vec<Problem>,
    /// The reason why a first run must not start: a name was to hide something, and no table resembles it.
    pub refusal: Option<Problem>,
    /// What the next comparison needs to recognize a renamed table.
    pub hidden: Vec<HiddenTable>,
}

impl<'a> Selection<'a> {
    /// Returns the selection before any comparison.
    pub fn empty(capture: &'a Capture) -> Self {
        Self { capture, tables: BTreeMap::new(), unmatched: Vec::new(), refusal: None, hidden: Vec::new() }
    }

    /// Selects the table of a source, which the database itself finds by its name.
    pub fn of_source(capture: &'a Capture) -> Self {
        let tables = capture.rules.iter().map(|(name, rules)| (name.clone(), Decision::Publish(Some(rules))));
        Self { tables: tables.collect(), ..Self::empty(capture) }
    }

    /// Compares. `hidden` is that of the last comparison, and `states` shows which tables were published before.
    pub fn new(
        capture: &'a Capture,
        relations: &[Relation],
        hidden: &[HiddenTable],
        states: &BTreeMap<String, TableState>,
    ) -> Self {
        let mut resolver = Resolver::new(capture, relations);
        for entry in &capture.tables {
            match entry.strip_prefix('!') {
                Some(pattern) => resolver.exclude(entry, pattern),
                None => resolver.include(entry),
            }
        }
        for (entry, rules) in &capture.rules {
            resolver.assign_rules(entry, rules);
        }

        resolver.follow_inheritance();
        resolver.follow_renames(hidden, states);
        resolver.follow_shadows();
        resolver.finish()
    }

    /// Returns the tables that are published or withheld.
    pub fn selected(&self) -> impl Iterator<Item = &String> {
        let selected = self
            .tables
            .iter()
            .filter(|(_, decision)| matches!(decision, Decision::Publish(_) | Decision::Withhold(_)));
        selected.map(|(name, _)| name)
    }

    /// Whether a table is published with an entry of `rules`.
    pub fn has_rules(&self, table: &str) -> bool {
        matches!(self.tables.get(table), Some(Decision::Publish(Some(_))))
    }

    /// Returns the rules of a table, also if it is gone.
    pub fn rules(&self, table: &str) -> &'a TableRules {
        match self.tables.get(table) {
            Some(Decision::Publish(rules)) => *rules,
            _ => self.capture.rules.get(table),
        }
        .unwrap_or(&NO_RULES)
    }
}

/// The start of the names that pt-online-schema-change and gh-ost, LHM and pg-osc give to their tables.
const SHADOW_PREFIXES: [&str; 5] = ["_", "lhmn_", "lhma_", "pgosc_st_", "pgosc_at_"];
const REPACK_SCHEMA: &str = "repack";

fn is_shadow(relation: &Relation) -> bool {
    relation.schema == REPACK_SCHEMA
        || SHADOW_PREFIXES.iter().any(|prefix| relation.local_name.starts_with(prefix))
}

/// `pg_repack` names its tables by the origin's OID, and the others by its name, which they may shorten.
fn is_shadow_of(shadow: &Relation, origin: &Relation) -> bool {
    let name = &shadow.local_name;
    if shadow.schema == REPACK_SCHEMA {
        return name.rsplit_once('_').is_some_and(|(_, oid)| oid == origin.id);
    }
    // A name of PostgreSQL's maximum length may have only the start of the origin's.
    let is_cut = name.len() >= 63 && name.contains(&format!("_{:.32}", origin.local_name));
    shadow != origin
        && shadow.schema == origin.schema
        && (is_cut || format!("{name}_").contains(&format!("_{}_", origin.local_name)))
}

fn short_id(relation: &Relation) -> String {
    files::sha256_hex(relation.id.as_bytes())[..12].to_owned()
}

/// What the entries say about one relation.
#[derive(Default)]
struct Matches<'a> {
    is_selected: bool,
    exclusion: Option<&'a str>,
    rules: Option<(&'a str, &'a TableRules)>,
    /// A reason to withhold it.
    doubt: Option<Problem>,
}

struct Resolver<'a, 'r> {
    relations: &'r [Relation],
    /// The relations by their listed and by their qualified names.
    by_name: BTreeMap<String, &'r Relation>,
    matches: BTreeMap<&'r str, Matches<'a>>,
    /// The first name that was to hide something, and that no relation resembles.
    unknown_name: Option<Problem>,
    selection: Selection<'a>,
}

impl<'a, 'r> Resolver<'a, 'r> {
    fn new(capture: &'a Capture, relations: &'r [Relation]) -> Self {
        let qualified = relations
            .iter()
            .map(|relation| (format!("{}.{}", relation.schema, relation.local_name), relation));
        let by_name =
            qualified.chain(relations.iter().map(|relation| (relation.name.clone(), relation))).collect();
        Self {
            relations,
            by_name,
            matches: BTreeMap::new(),
            unknown_name: None,
            selection: Selection::empty(capture),
        }
    }

    fn matches_of(&mut self, relation: &'r Relation) -> &mut Matches<'a> {
        self.matches.entry(&relation.name).or_default()
    }

    fn find_name(&self, entry: &str) -> Option<&'r Relation> {
        self.by_name.get(entry).or_else(|| self.by_name.get(&unquote(entry))).copied()
    }

    fn is_name_of(&self, entry: &str, table: &str) -> bool {
        self.find_name(entry).is_some_and(|relation| relation.name == table)
    }

    /// Whether `tables` or `rules` has a table's name, and not only a pattern that matches it.
    fn is_named(&self, table: &str) -> bool {
        let capture = self.selection.capture;
        capture.tables.iter().chain(capture.rules.keys()).any(|entry| self.is_name_of(entry, table))
    }

    /// Returns the relations that an entry matches as a name, or else as a pattern.
    fn find_all(&self, entry: &str) -> Vec<&'r Relation> {
        let named = if entry.contains('*') { None } else { self.find_name(entry) };
        if named.is_some() || !wildcard::is_pattern(entry) {
            return named.into_iter().collect();
        }

        let pattern = unquote(entry);
        let is_match = |relation: &&Relation| {
            let local_pattern =
                pattern.strip_prefix(&relation.schema).and_then(|rest| rest.strip_prefix('.'));
            [entry, &pattern].iter().any(|pattern| wildcard::matches(pattern, &relation.name))
                || local_pattern.is_some_and(|pattern| wildcard::matches(pattern, &relation.local_name))
        };
        self.relations.iter().filter(is_match).collect()
    }

    /// Returns the advice for an entry that matches nothing.
    fn advice(&self, entry: &str, otherwise: &str) -> String {
        let meant = find_meant(entry, self.relations);
        meant
            .first()
            .map_or_else(|| otherwise.to_owned(), |relation| format!("did you mean {}?", relation.name))
    }

    fn report_missing(&mut self, entry: &str) {
        let fix = self.advice(entry, "correct `tables` or `rules`");
        let problem = Problem::new("the document names it, but the database has no such table", fix);
        self.selection.tables.insert(entry.to_owned(), Decision::Missing(problem));
    }

    fn report_unmatched(&mut self, entry: &str) {
        let fix =
            self.advice(entry.trim_start_matches('!'), "correct it, unless its tables are created later");
        self.selection.unmatched.push(Problem::new(format!("`{entry}` in `tables` matches no table"), fix));
    }

    fn include(&mut self, entry: &'a str) {
        if let Some(relation) = self.find_name(entry)
            && !entry.contains('*')
        {
            self.matches_of(relation).is_selected = true;
            return;
        }

        let tables: Vec<_> = self.find_all(entry).into_iter().filter(|relation| relation.is_table).collect();
        for table in &tables {
            self.matches_of(table).is_selected = true;
        }
        if tables.is_empty() && wildcard::is_pattern(entry) {
            self.report_unmatched(entry);
        } else if tables.is_empty() && self.selection.capture.may_include(entry) {
            self.report_missing(entry);
        }
    }

    fn exclude(&mut self, entry: &'a str, pattern: &str) {
        let excluded = self.find_all(pattern);
        let mut meant = Vec::new();
        if excluded.is_empty() {
            self.report_unmatched(entry);
            meant = find_meant(pattern, self.relations);
        }
        if wildcard::is_pattern(pattern) {
            meant.extend(self.relations.iter().filter(|relation| nearly_matches(pattern, relation)));
        } else if excluded.is_empty() && meant.is_empty() {
            self.unknown_name.get_or_insert(Problem::new(
                format!("`{entry}` in `tables` matches no table, so the one that it means would be published"),
                format!("correct or remove it; for a table that is created later, write a pattern such as `{entry}*`"),
            ));
        }

        for relation in excluded {
            self.matches_of(relation).exclusion.get_or_insert(entry);
        }

        meant.retain(|relation| self.matches_of(relation).exclusion.is_none());
        for relation in meant {
            self.doubt(relation, entry, &format!("`{entry}` does not match it, but may mean it"));
        }
    }

    /// Withholds a relation that an exclusion or an entry of `rules` may mean, unless the document has decided it by
    /// name. Returns whether it is withheld.
    fn doubt(&mut self, relation: &'r Relation, entry: &str, reason: &str) -> bool {
        let name = &relation.name;
        let (is_decided, fix) = if entry.starts_with('!') {
            let fix = format!("in `tables`, write `!{name}` to leave it out, or `{name}` to publish it");
            (self.is_named(name), fix)
        } else {
            let fix =
                format!("give {name} an entry in `rules`, which may be empty, or exclude it from `tables`");
            (self.selection.capture.rules.keys().any(|entry| self.is_name_of(entry, name)), fix)
        };
        if !is_decided {
            self.matches_of(relation).doubt.get_or_insert_with(|| Problem::new(reason, fix));
        }

        !is_decided
    }

    fn assign_rules(&mut self, entry: &'a str, rules: &'a TableRules) {
        let Some(relation) = self.find_name(entry) else {
            self.report_missing(entry);
            if rules.hides_anything() {
                self.doubt_tables_meant_by_rules(entry);
            }
            return;
        };

        let patterns = self.selection.capture.tables.iter().filter(|entry| !entry.starts_with('!'));
        // A pattern selects a view or a partition that has rules.
        let is_selected = !relation.is_table
            && patterns.flat_map(|entry| self.find_all(entry)).any(|found| found == relation);
        let matches = self.matches_of(relation);
        matches.is_selected |= is_selected;
        if let Some((other, _)) = matches.rules.replace((entry, rules)) {
            let reason = format!("`rules` has it twice, as `{other}` and as `{entry}`");
            matches.doubt = Some(Problem::new(reason, "join these entries"));
        }
    }

    fn doubt_tables_meant_by_rules(&mut self, entry: &str) {
        let meant = find_meant(entry, self.relations);
        if meant.is_empty() {
            self.unknown_name.get_or_insert(Problem::new(
                format!(
                    "`{entry}` in `rules` matches no table, so the one that it means would be published whole"
                ),
                "correct that name, or remove the entry until its table exists",
            ));
        }

        for relation in meant {
            self.doubt(
                relation,
                entry,
                &format!("`{entry}` in `rules` matches no table, but may mean this one"),
            );
        }
    }

    /// Returns the entry by which a relation is hidden in whole or in part.
    fn hiding_entry(&self, relation: &Relation) -> Option<&'a str> {
        let matches = self.matches.get(&*relation.name)?;
        matches
            .exclusion
            .or(matches.rules.filter(|(_, rules)| rules.hides_anything()).map(|(entry, _)| entry))
    }

    fn ancestors(&self, relation: &Relation) -> Vec<&'r Relation> {
        let parents = relation.parents.iter().filter_map(|name| self.by_name.get(name).copied());
        parents.flat_map(|parent| std::iter::once(parent).chain(self.ancestors(parent))).collect()
    }

    /// A parent shows the rows of its partitions and children, so neither may publish what is hidden of the other.
    fn follow_inheritance(&mut self) {
        for child in self.relations {
            for parent in self.ancestors(child) {
                let name = &child.name;
                let parent_name = &parent.name;
                if let Some(entry) = self.hiding_entry(parent) {
                    self.doubt(
                        child,
                        entry,
                        &format!("its rows belong to {parent_name}, which `{entry}` hides"),
                    );
                }

                let Some(entry) = self.hiding_entry(child) else { continue };
                let reason = format!("it has the rows of {name}, which `{entry}` hides");
                if entry.starts_with('!') {
                    let fix = format!(
                        "remove that entry, or write `!{parent_name}` and name the partitions to publish"
                    );
                    self.matches_of(parent).doubt = Some(Problem::new(reason, fix));
                } else {
                    self.doubt(parent, entry, &reason);
                }
            }
        }
    }

    /// Withholds the tables in which an online schema change keeps the rows of a hidden one.
    fn follow_shadows(&mut self) {
        for shadow in self.relations.iter().filter(|relation| is_shadow(relation)) {
            for origin in self.relations.iter().filter(|origin| is_shadow_of(shadow, origin)) {
                // A former name or parent may hide it.
                let former = self.selection.hidden.iter().find(|table| table.id == short_id(origin));
                if let Some(entry) = self
                    .inherited_entry(origin)
                    .map(str::to_owned)
                    .or(former.map(|table| table.entry.clone()))
                {
                    self.doubt(
                        shadow,
                        &entry,
                        &format!("it may be a migration's copy of {}, which `{entry}` hides", origin.name),
                    );
                }
            }
        }
    }

    /// Returns the entry that hides a relation, or one of which it is a partition.
    fn inherited_entry(&self, relation: &Relation) -> Option<&'a str> {
        self.hiding_entry(relation)
            .or_else(|| self.ancestors(relation).into_iter().find_map(|parent| self.hiding_entry(parent)))
    }

    /// Withholds each new table that may have the rows of a hidden one: it has that ID, or that of a former partition.
    /// Without OIDs, a migration may change the ID too, so any table that appears while a hidden one vanishes is in doubt.
    fn follow_renames(&mut self, earlier: &[HiddenTable], states: &BTreeMap<String, TableState>) {
        let capture = self.selection.capture;
        let is_published = |relation: &Relation| {
            states
                .get(&relation.name)
                .is_some_and(|state| !state.topic.is_empty() && !state.phase.is_dropped())
        };

        let has_appeared = |relation: &Relation| {
            !relation.has_oid
                && !states.is_empty()
                && states.get(&relation.name).is_none_or(|state| state.phase.is_new())
        };

        let ids: Vec<_> = self.relations.iter().map(short_id).collect();
        for table @ HiddenTable { entry, name, id } in earlier {
            let is_hiding = capture.tables.contains(entry)
                || capture.rules.get(entry).is_some_and(TableRules::hides_anything);
            if !is_hiding {
                continue;
            }

            let is_in_place = self.by_name.get(name).is_some_and(|relation| {
                short_id(relation) == *id && self.inherited_entry(relation).is_some()
            });
            let has_vanished = !self.by_name.contains_key(name) && !ids.contains(id);
            let mut is_withheld = false;
            for (relation, own_id) in self.relations.iter().zip(&ids) {
                let likeness = match () {
                    () if own_id == id && !is_in_place => "the former",
                    () if own_id == id && has_appeared(relation) => "a copy or a former partition of",
                    () if has_vanished && has_appeared(relation) => "the former",
                    () => continue,
                };
                if !is_published(relation) && self.inherited_entry(relation).is_none() {
                    let reason = format!("it may be {likeness} {name}, which `{entry}` hides");
                    is_withheld |= self.doubt(relation, entry, &reason) && !is_in_place;
                }
            }

            if is_withheld {
                self.selection.hidden.push(table.clone());
            }
        }
    }

    fn finish(mut self) -> Selection<'a> {
        let mut hidden: Vec<_> = self
            .relations
            .iter()
            .filter(|relation| relation.is_table || !relation.parents.is_empty())
            .filter_map(|table| {
                let entry = self.inherited_entry(table)?.to_owned();
                Some(HiddenTable { entry, name: table.name.clone(), id: short_id(table) })
            })
            .collect();

        // Tables that are hidden by their names come first, and partitions last.
        hidden.sort_by_key(|table| {
            (self.by_name.get(&table.name).is_some_and(|it| !it.is_table), wildcard::is_pattern(&table.entry))
        });
        self.selection.hidden.extend(hidden);
        self.selection.hidden.truncate(MAX_HIDDEN_TABLES);

        for relation in self.relations {
            let matches = self.matches.remove(&*relation.name).unwrap_or_default();
            let decision = match matches {
                Matches { is_selected: false, .. } if !relation.is_table => continue,
                Matches { exclusion: Some(_), .. } | Matches { is_selected: false, .. } => {
                    Decision::LeaveOut(matches.exclusion)
                }
                Matches { doubt: Some(problem), .. } => Decision::Withhold(problem),
                Matches { rules, .. } => Decision::Publish(rules.map(|(_, rules)| rules)),
            };
            self.selection.tables.insert(relation.name.clone(), decision);
        }

        if self.unknown_name.is_some() && self.publishes_by_pattern() {
            self.selection.refusal = self.unknown_name.take();
        }
        self.selection
    }

    fn publishes_by_pattern(&self) -> bool {
        let mut tables = self.selection.tables.iter();
        tables.any(|(name, decision)| matches!(decision, Decision::Publish(_)) && !self.is_named(name))
    }
}
