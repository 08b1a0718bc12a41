from collections import Counter
from functools import reduce
from typing import Any, Iterator

from plans import Outline, column_of, elements, frame_of, parts_of, plan_of
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as f
from pyspark.sql import types as t
from rows import JSON_OPTIONS

# Increments: how the results follow from the changed rows alone.
#
# The SQL is *linear* in a table if its rows for the whole table are those for each row, put together. The change of its rows
# then is the SQL on the new versions, less the SQL on the old ones. An aggregate over such rows keeps sums for each group.

ROW_BY_ROW = {"Project", "Filter", "SubqueryAlias", "Generate", "ResolvedHint", "Sort", "Union"}
LINEAR_SIDES = {"INNER": [0, 1], "CROSS": [0, 1], "LEFT OUTER": [0], "LEFT SEMI": [0], "LEFT ANTI": [0], "RIGHT OUTER": [1]}
EXTREMES = {"Min": f.min, "Max": f.max}
EXACT_TYPES = ("byte", "short", "integer", "long", "decimal")
NESTED_TYPES = ("array", "map", "struct")
WEIGHT = "_bareplane_weight"


def tables_in(plan: Any, is_linear: bool) -> Iterator[tuple[str, bool]]:
    """Yields each use of a table, and whether the plan is linear in it."""
    kind = plan.nodeName()
    if kind == "View":
        yield plan.desc().identifier().table().lower(), is_linear
        return

    children = elements(plan.children())
    sides = list(range(len(children))) if kind in ROW_BY_ROW else []
    if kind == "Join":
        sides = LINEAR_SIDES.get(plan.joinType().sql(), [])
    elif kind == "WithCTE":
        sides = [len(children) - 1]
    for index, child in enumerate(children):
        yield from tables_in(child, is_linear and index in sides)
    for subquery in elements(plan.subqueries()):
        yield from tables_in(subquery, False)


def spine_of(plan: Any) -> list[Any]:
    """Returns the operators from the top down to the lowest aggregate through which all rows pass; none if there is none."""
    spine = []
    while plan.nodeName() == "WithCTE" or (plan.nodeName() != "View" and plan.children().size() == 1):
        spine.append(plan)
        plan = plan.children().last()
    while spine and spine[-1].nodeName() != "Aggregate":
        spine.pop()
    return spine


def net(added: list[DataFrame], removed: list[DataFrame]) -> DataFrame:
    """Returns each row with the number of times that it was added, less that it was removed; not if that is 0."""
    weighted = [frame.withColumn(WEIGHT, f.lit(weight)) for frames, weight in ((added, 1), (removed, -1)) for frame in frames]
    rows = reduce(DataFrame.unionByName, weighted)
    return rows.groupBy(*rows.columns[:-1]).agg(f.sum(WEIGHT).alias(WEIGHT)).where(f.col(WEIGHT) != 0)


def cast_like(column: Column, expression: Any) -> Column:
    return Column(column._jc.cast(expression.dataType()))


def is_text(expression: Any) -> bool:
    return bool(expression.dataType().typeName().startswith("string"))


class Grouping:
    """The aggregate of a plan. A stored group has its keys `kN`, its number of rows `n`, and for each function the number
    of its values `nN` and their sum or extreme `vN`. Groups are stored by the bytes of their keys, whatever the collation.
    """

    def __init__(self, spark: SparkSession, plan: Any) -> None:
        self.spark = spark
        self.spine = spine_of(plan)
        self.aggregate = self.spine[-1]
        self.keys = [key.child() if key.nodeName() == "Alias" else key for key in elements(self.aggregate.groupingExpressions())]
        self.key_names = [f"k{index}" for index in range(len(self.keys))]
        parts = (part for whole in elements(self.aggregate.aggregateExpressions()) for part in parts_of(whole))
        self.calls = [part for part in parts if part.nodeName() == "AggregateExpression"]
        self.kinds = [call.aggregateFunction().nodeName() for call in self.calls]

    def can_follow_changes(self) -> bool:
        """A sum of doubles would drift."""
        def can_follow(call: Any, kind: str) -> bool:
            arguments = elements(call.aggregateFunction().children())
            if call.isDistinct() or len(arguments) != 1:
                return False
            type_name = arguments[0].dataType().typeName()
            if kind in ("Sum", "Average"):
                return bool(type_name.startswith(EXACT_TYPES))
            return kind in ("Count", "CountIf") or (kind in EXTREMES and type_name not in NESTED_TYPES)

        has_plain_keys = not any(key.dataType().typeName() in NESTED_TYPES for key in self.keys)
        return has_plain_keys and self.aggregate.subqueries().isEmpty() and all(map(can_follow, self.calls, self.kinds))

    def must_regroup(self) -> bool:
        """Whether a result may be made of several stored groups, or of none."""
        return not self.keys or any(is_text(key) and "COLLATE" in key.dataType().sql() for key in self.keys)

    def is_group_by_group(self) -> bool:
        """Whether the results of each stored group follow from it alone."""
        above = self.spine[:-1]
        return not self.must_regroup() and all(it.nodeName() in ROW_BY_ROW and it.subqueries().isEmpty() for it in above)

    def argument(self, call: Any, kind: str) -> Column:
        expression = call.aggregateFunction().children().head()
        value = column_of(self.spark, expression)
        if kind == "Count":
            value = f.when(value.isNotNull(), 1)
        elif kind == "CountIf":
            value = f.when(value, 1)
        elif kind in ("Sum", "Average"):
            number_type = expression.dataType()
            value = value.cast(t.DecimalType(38, number_type.scale() if number_type.typeName().startswith("decimal") else 0))
        return f.when(column_of(self.spark, call.filter().get()), value) if call.filter().isDefined() else value

    def rows(self) -> DataFrame:
        """Returns the keys and the arguments of each row that the aggregate gets."""
        keys = [f.collate(column_of(self.spark, key), "UTF8_BINARY") if is_text(key) else column_of(self.spark, key) for key in self.keys]
        arguments = [self.argument(call, kind).alias(f"v{index}") for index, (call, kind) in enumerate(zip(self.calls, self.kinds, strict=True))]
        return frame_of(self.spark, self.aggregate.child()).select(*map(Column.alias, keys, self.key_names), *arguments, f.lit(1).alias("n"))

    def totals(self) -> list[Column]:
        """Returns the aggregates that combine groups."""
        totals = [f.sum("n").alias("n")]
        for index, kind in enumerate(self.kinds):
            totals += [f.sum(f"n{index}").alias(f"n{index}"), EXTREMES.get(kind, f.sum)(f"v{index}").alias(f"v{index}")]
        return totals

    def as_groups(self, rows: DataFrame) -> DataFrame:
        """Makes each row a group. One with a negative weight has no extremes."""
        weight = f.col(WEIGHT) if WEIGHT in rows.columns else None
        columns = {"n": f.lit(1) if weight is None else weight}
        for index, kind in enumerate(self.kinds):
            value = f.col(f"v{index}")
            columns[f"n{index}"] = f.when(value.isNotNull(), columns["n"]).otherwise(0)
            if weight is not None:
                columns[f"v{index}"] = f.when(weight > 0, value) if kind in EXTREMES else value * weight
        return rows.withColumns(columns).drop(WEIGHT)

    def identity(self) -> Column:
        return f.to_json(f.struct(f.lit(0), *self.key_names), JSON_OPTIONS).alias("id")

    def combine(self, groups: DataFrame) -> DataFrame:
        """Returns the rows to store."""
        totals = groups.groupBy(*self.key_names).agg(*self.totals()).where("n > 0")
        emptied = {f"v{index}": f.when(f.col(f"n{index}") > 0, f.col(f"v{index}")) for index in range(len(self.kinds))}
        return totals.withColumns(emptied).select(self.identity(), f.struct("*").alias("value"))

    def loses_extreme(self, changes: DataFrame, before: DataFrame, after: DataFrame) -> bool:
        """Whether a group that still has values may have lost its least or greatest one. Only all its rows could tell the next."""
        for index, kind in enumerate(self.kinds):
            if kind not in EXTREMES:
                continue
            value = f.col(f"v{index}")
            sides = [EXTREMES[kind](f.when(is_side, value)).alias(name) for name, is_side in (("added", f.col(WEIGHT) > 0), ("removed", f.col(WEIGHT) < 0))]
            groups = changes.groupBy(self.identity()).agg(*sides).join(before.select("id", f.col(f"value.v{index}").alias("old")), "id")
            is_matched = f.col("added") <= f.col("old") if kind == "Min" else f.col("added") >= f.col("old")
            lost = groups.where((f.col("removed") == f.col("old")) & ~f.coalesce(is_matched, f.lit(False)))
            if lost.join(after.where(f"value.n{index} > 0"), "id", "semi").first():
                return True
        return False

    def results(self, stored: DataFrame) -> DataFrame:
        """Runs the rest of the SQL on stored groups."""
        groups = stored.select("value.*")
        if self.must_regroup():
            # Of the spellings of a key, the least is shown.
            keys = [cast_like(f.col(name), key).alias(f"equal_{name}") for name, key in zip(self.key_names, self.keys, strict=True)]
            groups = groups.groupBy(*keys).agg(*(f.min(name).alias(name) for name in self.key_names), *self.totals())

        replaced = list(self.keys)
        values = [f.col(name) for name in self.key_names]
        averages = []
        for index, (call, kind) in enumerate(zip(self.calls, self.kinds, strict=True)):
            count = f.coalesce(f"n{index}", f.lit(0))
            if kind == "Average":
                averages.append((call, len(replaced)))
                replaced += elements(call.aggregateFunction().aggBufferAttributes())
                values += [f.col(f"v{index}"), count]
            else:
                replaced.append(call)
                values.append(count if kind in ("Count", "CountIf") else f.col(f"v{index}"))
        child = plan_of(groups.select(*(cast_like(value, like).alias(f"c{index}") for index, (value, like) in enumerate(zip(values, replaced, strict=True)))))

        pairs = list(zip(replaced, elements(child.output()), strict=True))
        # Spark's own division rounds an average as the whole query would.
        pairs += [(call, self.substitute(call.aggregateFunction().evaluateExpression(), pairs[start:start + 2])) for call, start in averages]
        return frame_of(self.spark, self.with_projection(child, pairs))

    def sequence(self, items: list[Any]) -> Any:
        return self.spark._jvm.PythonUtils.toSeq(items)

    def substitute(self, expression: Any, pairs: list[tuple[Any, Any]]) -> Any:
        for old, new in pairs:
            if expression.semanticEquals(old):
                return new
        children = [self.substitute(child, pairs) for child in elements(expression.children())]
        return expression.withNewChildren(self.sequence(children)) if children else expression

    def with_projection(self, child: Any, pairs: list[tuple[Any, Any]]) -> Any:
        """Returns the plan in which a projection of `child` stands for the aggregate."""
        jvm = self.spark._jvm
        catalyst = jvm.org.apache.spark.sql.catalyst
        outputs = []
        for output in elements(self.aggregate.aggregateExpressions()):
            value = self.substitute(output.child() if output.nodeName() == "Alias" else output, pairs)
            outputs.append(catalyst.expressions.Alias(value, output.name(), output.exprId(), output.qualifier(), jvm.scala.Option.empty(), self.sequence([])))

        plan = catalyst.plans.logical.Project(self.sequence(outputs), child)
        for operator in reversed(self.spine[:-1]):
            plan = operator.withNewChildren(self.sequence([*elements(operator.children())[:-1], plan]))
        return plan


class Shape:
    """Tells of which tables a plan can follow the changes, and whether it keeps groups for that."""

    def __init__(self, spark: SparkSession, outline: Outline) -> None:
        self.followed_tables: set[str] = set()
        self.has_groups = False
        if outline.clock() or not outline.plan.deterministic():
            return

        linear_part = outline.plan
        if spine := spine_of(outline.plan):
            if not Grouping(spark, outline.plan).can_follow_changes():
                return
            linear_part = spine[-1].child()
        counts = Counter(name for name, _ in tables_in(outline.plan, True))
        self.followed_tables = {name for name, is_linear in tables_in(linear_part, True) if is_linear and counts[name] == 1}
        self.has_groups = bool(spine and self.followed_tables)
