import re
from typing import Any

from columns import UNBOUNDED, column_collations, column_types, columns_header, spark_notation
from common import NAME
from comparisons import TextRules, as_probe, check_products, unlike_letter, with_collations
from increments import Shape
from plans import Outline
from pyspark.errors import AnalysisException
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as f
from pyspark.sql import types as t
from rows import Refusal, parse, quote, run_sql

# Computation: the SQL of a query over tables, on any of their rows.

# A product keeps all its digits, or fails.
EXACT_DECIMALS = {"spark.sql.decimalOperations.allowPrecisionLoss": "false"}
# A number without a declared scale gets that of its values, in steps, so that the types of the results seldom change.
MIN_SCALE = 9
SCALE_STEP = 3
MAX_DIGITS = 38
ALL_COLUMNS = re.compile(r"(?i)(\b(select|distinct|all)|,|\.|(?<!count)\()\s*\*|\*/\s*\*|\b(natural|table|pivot|unpivot)\b|\|>|^\s*from\b")
DECLARED_COLUMNS = {name: table["columns"] for name, table in STEP["from"].items()}


def used_columns(names: list[str]) -> list[str]:
    """Returns those that the SQL may use, and at least one. The values of others can neither cost time nor stop it."""
    sql = STEP["sql"].lower()
    if ALL_COLUMNS.search(sql):
        return names
    return [name for name in names if re.search(rf'(?<!\w){re.escape(name.lower().replace("`", "``"))}(?!\w)', sql)] or names[:1]


def used_types(name: str, header: str | None) -> dict[str, str]:
    """Returns the columns that an input takes from its header."""
    if DECLARED_COLUMNS[name] or not header:
        return {}
    types = column_types(name, header)
    if STEP["from"][name]["kind"] == "events":
        return types
    return {column: types[column] for column in used_columns(list(types))}


def unbounded_columns(name: str, header: str | None) -> list[str]:
    return [column for column, kind in used_types(name, header).items() if kind == UNBOUNDED]


def measure_scales(rows: DataFrame, columns: list[str]) -> dict[str, int]:
    """Returns the scale that holds all values of each column."""
    def scale_of(text: Column) -> Column:
        exponent = f.regexp_extract(text, r"[eE]\+?(-?\d+)$", 1).try_cast("int")
        return f.length(f.regexp_extract(text, r"\.(\d*?)0*(?:[eE]|$)", 1)) - f.coalesce(exponent, f.lit(0))

    if not columns:
        return {}
    # from_json would round a long number.
    texts = f.try_parse_json("value").try_cast("map<string,string>")
    longest = rows.select(f.explode(f.array(texts)).alias("row")).agg(*(f.max(scale_of(f.col("row")[column])) for column in columns)).collect()[0]
    return {column: max(MIN_SCALE, -(-(digits or 0) // SCALE_STEP) * SCALE_STEP) for column, digits in zip(columns, longest, strict=True)}


class Computation:
    """Refuses SQL whose results would be unlike those of its databases."""

    def __init__(self, spark: SparkSession, headers: dict[str, str | None], scales: dict[str, dict[str, int]], lookups: dict[str, DataFrame]) -> None:
        self.spark = spark
        self.lookups = lookups
        for name, table in STEP["from"].items():
            for column, scale in scales[name].items():
                if scale > MAX_DIGITS:
                    raise Refusal("sql", f"a value of {name}.{column} has more than the {MAX_DIGITS} digits of Spark's decimal; use dbt")
            table["columns"] = DECLARED_COLUMNS[name] or spark_notation(used_types(name, headers[name]), scales[name])

        no_rows = spark.range(0).select(f.lit("").alias("value"))
        self.plain = {name: parse(name, lambda _: no_rows).select("row.*") for name in STEP["from"]}
        # Spark's own errors come first.
        run_sql(spark, self.plain, lookups.__getitem__)
        self.text_rules = self.find_text_rules(headers)

        results = self.run_typed(self.plain)
        outline = Outline(results)
        tables = [*self.plain.values(), *lookups.values()]
        check_products(outline, {field.name.lower() for table in tables for field in table.schema if isinstance(field.dataType, t.DecimalType)})
        self.clock = outline.clock()
        self.shape = Shape(spark, outline)
        self.header = columns_header(results.schema, self.text_rules.result_collations if self.text_rules else {})

    def find_text_rules(self, headers: dict[str, str | None]) -> TextRules | None:
        def texts_of(table: DataFrame) -> set[str]:
            return {field.name for field in table.schema if isinstance(field.dataType, t.StringType)}

        collations = {}
        for name, table in self.plain.items():
            known = column_collations(name, headers[name])
            collations[name] = {column: known[column] for column in texts_of(table) & known.keys()}
        if not any(collations.values()):
            return None

        probe = run_sql(self.spark, {name: as_probe(table) for name, table in self.plain.items()}, lambda name: as_probe(self.lookups[name]))
        text_columns = {column.lower() for table in [*self.plain.values(), *self.lookups.values()] for column in texts_of(table)}
        return TextRules(Outline(probe), collations, text_columns)

    def signature(self) -> list[Any]:
        """Returns all besides the rows on which the results depend."""
        rules = self.text_rules and [self.text_rules.substitutes, self.text_rules.letters]
        return [[table["columns"] for table in STEP["from"].values()], rules, self.header]

    def run_typed(self, inputs: dict[str, DataFrame]) -> DataFrame:
        if not self.text_rules:
            return run_sql(self.spark, inputs, self.lookups.__getitem__)

        substitutes = self.text_rules.substitutes
        in_use = {substitute for table in substitutes.values() for substitute in table.values()}

        def look_up(name: str) -> DataFrame:
            # A lookup does not tell its collations, and is compared like the inputs.
            table = self.lookups[name]
            return with_collations(table, dict.fromkeys(table.columns, min(in_use))) if in_use else table

        return run_sql(self.spark, {name: with_collations(table, substitutes[name]) for name, table in inputs.items()}, look_up)

    def run(self, rows: dict[str, DataFrame]) -> DataFrame:
        """Runs the SQL on stored rows of each input."""
        return self.run_typed({name: parse(name, {table["topic"]: rows[name]}.__getitem__).where("error is null").select("row.*")
                               for name, table in STEP["from"].items()})

    def check_rows(self, name: str, rows: DataFrame) -> None:
        """Ends the job at a row that the SQL would miss, or take for another."""
        table = STEP["from"][name]
        errors = []
        if table["kind"] != "events":
            is_incomplete = f.arrays_overlap("lacks", f.lit(self.plain[name].columns))
            errors += [f.when(is_incomplete, "a long value is missing since its key has changed; use db-capture resnapshot"), f.col("error")]
        letters = self.text_rules.letters[name] if self.text_rules else {}
        unlike = [f.nullif(f.regexp_extract(f.col("row")[column], f"[^{permitted}]", 0), f.lit("")) for column, permitted in letters.items()]
        if not errors and not unlike:
            return

        problems = parse(name, lambda _: rows).select("id", f.coalesce(*errors, f.lit(None).cast("string")), *unlike)
        problems = problems.toDF(*(f"c{index}" for index in range(len(problems.columns))))
        if wrong := problems.where(f.coalesce(*problems.columns[1:]).isNotNull()).first():
            row_id, error, *found = wrong
            error = error or next(unlike_letter(name, column, letter) for column, letter in zip(letters, found, strict=True) if letter)
            raise SystemExit(f'{NAME}: the row {row_id} of {table["topic"]}: {error}')

    def check_older_rows(self, name: str, rows: DataFrame) -> None:
        """Refuses SQL that uses a column which a cursor has read only for the newer rows."""
        table = STEP["from"][name]
        if "source" not in table or table["kind"] == "snapshots":
            return

        result_columns = self.run_typed(self.plain).columns
        missing = f.array_except(f.lit(self.plain[name].columns), f.json_object_keys("value"))
        for (column,) in rows.select(f.explode(missing)).distinct().collect():
            try:
                is_used = self.run_typed(self.plain | {name: self.plain[name].drop(column)}).columns != result_columns
            except AnalysisException:
                is_used = True
            if is_used:
                raise SystemExit(f'{NAME}: the older rows of {table["topic"]} lack the column {column}\n'
                                 f'hint: give the source {table["source"]} a new name, so that it reads all rows again; without a `key`, also a new topic')


def read_used(table: DataFrame) -> DataFrame:
    return table.select(*map(quote, used_columns(table.columns)))
