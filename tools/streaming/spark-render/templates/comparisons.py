import re
from collections import defaultdict
from typing import Any, Iterator, NamedTuple

from plans import Outline, elements, names_in
from pyspark.sql import DataFrame
from pyspark.sql import functions as f
from pyspark.sql import types as t
from rows import Refusal, quote

# Comparisons: where Spark would compare text or multiply numbers unlike their database.

# A probe gives all text this collation. An expression that gets it has its text from a column, and not from a COLLATE.
PROBE = "UTF8_LCASE"
USES = {
    "compares": {"EqualTo", "EqualNullSafe", "In", "ArrayContains", "ArrayDistinct", "ArrayExcept", "ArrayIntersect", "ArrayUnion",
                 "ArraysOverlap", "ArrayPosition", "ArrayRemove", "CollectSet", "Mode", "HyperLogLogPlusPlus"},
    "sorts": {"LessThan", "LessThanOrEqual", "GreaterThan", "GreaterThanOrEqual", "Min", "Max", "Least", "Greatest", "SortOrder",
              "SortArray", "ArraySort", "ArrayMin", "ArrayMax"},
    "searches": {"Like", "ILike", "LikeAll", "LikeAny", "NotLikeAll", "NotLikeAny", "RLike", "Contains", "StartsWith", "EndsWith",
                 "StringInstr", "StringLocate", "FindInSet", "StringReplace", "StringTranslate", "SubstringIndex", "StringSplit",
                 "StringSplitSQL", "RegExpReplace", "RegExpExtract", "RegExpExtractAll", "RegExpInStr"},
}
ASCII_LETTERS = r"\t\n\r -~"
# With accents, but without letters of their own such as ß, æ, ø and ł.
LATIN_LETTERS = ASCII_LETTERS + (r"\u00c0-\u00c5\u00c7-\u00cf\u00d1-\u00d6\u00d9-\u00dd\u00e0-\u00e5\u00e7-\u00ef\u00f1-\u00f6\u00f9-\u00fd\u00ff-\u010f"
                                 r"\u0112-\u0125\u0128-\u012f\u0134-\u013e\u0143-\u0148\u014c-\u0151\u0154-\u017e\u0218-\u021b\u1ea0-\u1ef9")
# Those that ICU and MySQL's collations for Unicode put into the same classes: also Greek, Russian, dashes, the euro, Han and Hangul.
COMMON_LETTERS = LATIN_LETTERS + r"\u0386\u0388-\u038a\u038c\u038e-\u03a1\u03a3-\u03ce\u0401\u0410-\u044f\u0451\u2013\u2014\u20ac\u4e00-\u9fa5\uac00-\ud7a3"
KNOWN_MYSQL = re.compile(r"(?P<set>[a-z0-9]+)_(?P<base>general|swedish|unicode|unicode_520|0900|uca1400)(_nopad)?(_(?P<accents>a[is]))?_(?P<case>c[is])")
SORTED_BY_BYTES = re.compile(r"C|POSIX|C\.UTF-8|C\.utf8|ucs_basic|pg_c_utf8|PG_UNICODE_FAST")


class Collation(NamedTuple):
    """What Spark can do like a collation of a database."""

    uses: set[str]
    # The collation that Spark needs for it, unless bytes do.
    substitute: str | None = None
    # The characters for which that holds, as a class of a regular expression.
    letters: str | None = None


def mysql_collation(name: str) -> Collation:
    padding = "" if re.search("nopad|0900|^binary$", name) else "_RTRIM"
    if name.endswith(("_bin", "binary")):
        sorts = {"sorts"} if name.startswith(("utf8", "ascii", "binary")) else set()
        return Collation({"compares", "searches"} | sorts, f"UTF8_BINARY{padding}" if padding else None)
    if not (known := KNOWN_MYSQL.fullmatch(name)):
        return Collation(set())

    strength = {("ci", None): "_CI_AI", ("ci", "ai"): "_CI_AI", ("ci", "as"): "_CI", ("cs", "ai"): "_AI"}.get((known["case"], known["accents"]), "")
    letters = ASCII_LETTERS
    if known["set"].startswith("utf8") and known["base"] != "swedish":
        letters = COMMON_LETTERS + ("ß" if known["base"] != "general" and strength == "_CI_AI" else "")
    return Collation({"compares"}, f"UNICODE{strength}{padding}", letters)


def parse_collation(text: str) -> Collation:
    """Reads an entry of `collations` in the header of db-capture."""
    system, _, name = text.partition(" ")
    if system in ("mysql", "mysql-enum"):
        collation = mysql_collation(name)
        return collation._replace(uses=collation.uses - {"sorts"}) if system == "mysql-enum" else collation
    if system == "postgres":
        return Collation({"compares", "searches"})
    if system == "postgres-padded":
        return Collation({"compares", "sorts"} if SORTED_BY_BYTES.fullmatch(name) else {"compares"}, "UTF8_BINARY_RTRIM")
    return Collation({"compares"}, "UTF8_LCASE", LATIN_LETTERS) if name == "citext" else Collation(set())


def with_collations(rows: DataFrame, collations: dict[str, str]) -> DataFrame:
    """Sets the collation of text columns, by their names."""
    texts = {field.name for field in rows.schema if isinstance(field.dataType, t.StringType)} & collations.keys()
    return rows.select(*(f.col(quote(name)).cast(t.StringType(collations[name])).alias(name) if name in texts else quote(name) for name in rows.columns))


def as_probe(rows: DataFrame) -> DataFrame:
    return with_collations(rows, dict.fromkeys(rows.columns, PROBE))


def is_probed(expression: Any) -> bool:
    return expression.nodeName() != "Collate" and f"COLLATE {PROBE}" in expression.dataType().sql()


def operands(kind: str, expression: Any) -> Iterator[tuple[str, list[Any]]]:
    """Yields what an expression does with some of its children."""
    if kind == "AggregateExpression" and expression.isDistinct():
        yield from (("compares", [child]) for child in elements(expression.aggregateFunction().children()))
    elif kind == "WindowSpecDefinition":
        yield from (("compares", [child]) for child in elements(expression.partitionSpec()))
    elif kind == "InSubquery":
        outputs = elements(expression.query().plan().output())
        yield from (("compares", list(pair)) for pair in zip(elements(expression.values()), outputs, strict=False))
    elif kind in ("MaxBy", "MinBy"):
        yield "sorts", elements(expression.children())[1:]
    else:
        yield from ((use, elements(expression.children())) for use, kinds in USES.items() if kind in kinds)


def find_uses(probe: Outline, text_columns: set[str]) -> dict[str, set[str]]:
    """Returns what the SQL does with the text of each column."""
    # The order of the results themselves means nothing.
    final_order = elements(probe.plan.expressions()) if probe.plan.nodeName() == "Sort" else []
    found = [(use, children, whole) for kind, expression, whole in probe.expressions for use, children in operands(kind, expression)
             if not (kind == "SortOrder" and expression in final_order)]
    for operator in probe.operators:
        if operator.nodeName() == "Aggregate":
            found += [("compares", [key], key) for key in elements(operator.groupingExpressions())]
        elif operator.nodeName() in ("Distinct", "Deduplicate", "Intersect", "Except"):
            found += [("compares", [key], key) for key in elements(operator.output())]

    uses = defaultdict(set)
    for use, children, whole in found:
        if any(child.nodeName() == "Collate" for child in children):
            continue
        for child in filter(is_probed, children):
            if child.foldable():
                continue
            for column in probe.sources_of(names_in(child) or names_in(whole)) & text_columns or text_columns:
                uses[column].add(use)
    return uses


class TextRules:
    """The collations under which a query compares text as its databases do. Refuses it if there are none."""

    def __init__(self, probe: Outline, collations: dict[str, dict[str, str]], text_columns: set[str]) -> None:
        # For each input, the collation and the permitted characters of some columns.
        self.substitutes: dict[str, dict[str, str]] = {name: {} for name in collations}
        self.letters: dict[str, dict[str, str]] = {name: {} for name in collations}
        columns = [(name, column, text) for name, table in collations.items() for column, text in table.items()]
        uses = find_uses(probe, text_columns)

        needed = set()
        for name, column, text in columns:
            collation = parse_collation(text)
            column_uses = uses.get(column.lower(), set())
            if refused := column_uses - collation.uses:
                raise Refusal("sql", f"it {min(refused)} {name}.{column}, which Spark cannot do under its collation ({text}); "
                                     f"choose one of Spark's, as in {column} COLLATE UTF8_BINARY, or use dbt")
            if collation.substitute and column_uses - {"searches"}:
                needed.add(text)
                if collation.letters:
                    self.letters[name][column] = collation.letters

        # Columns of one collation must get the same, or Spark could not combine them.
        for name, column, text in columns:
            if text in needed and (substitute := parse_collation(text).substitute):
                self.substitutes[name][column] = substitute
        self.check_literals(probe)

        self.result_collations = {}
        for attribute in filter(is_probed, elements(probe.plan.output())):
            sources = probe.sources_of({attribute.name().lower()})
            if texts := {text for _, column, text in columns if column.lower() in sources}:
                self.result_collations[attribute.name()] = min(texts)

    def check_literals(self, probe: Outline) -> None:
        for name, table in self.letters.items():
            for column, letters in table.items():
                for kind, expression, whole in probe.expressions:
                    if kind in USES["compares"] and column.lower() in probe.sources_of(names_in(expression) or names_in(whole)) \
                            and (letter := re.search(f"[^{letters}]", re.sub("`[^`]*`", "", expression.sql()))):
                        raise Refusal("sql", unlike_letter(name, column, letter.group()))


def unlike_letter(name: str, column: str, letter: str) -> str:
    return (f"Spark cannot compare U+{ord(letter):04X} as the collation of {name}.{column} does; "
            f"choose one of Spark's, as in {column} COLLATE UNICODE_CI_AI, or use dbt")


def check_products(outline: Outline, decimal_columns: set[str]) -> None:
    """Refuses a product of these columns that Spark would round."""
    for kind, expression, _ in outline.expressions:
        if kind != "Multiply":
            continue
        types = [part.dataType() for part in (expression, expression.left(), expression.right())]
        if not all(part.typeName().startswith("decimal") for part in types) or types[0].scale() >= types[1].scale() + types[2].scale():
            continue
        if columns := outline.sources_of(names_in(expression)) & decimal_columns:
            raise Refusal("sql", f'Spark would round the product of {" and ".join(sorted(columns))}, since a decimal has 38 digits; '
                                 "cast each to the decimal that it needs, or use dbt")
