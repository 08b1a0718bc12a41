from collections import defaultdict
from typing import Any, Iterator

from pyspark.sql import Column, DataFrame, SparkSession

# Plans: the trees in which Spark has analysed a query. Each table of the query is a `View` there, whose inside is ours.

CLOCK_TIMES = {"CurrentTimestamp", "Now", "LocalTimestamp", "CurrentTime"}
CLOCK_DATE = "CurrentDate"


def elements(sequence: Any) -> list[Any]:
    """Converts a sequence of Scala."""
    return [sequence.apply(index) for index in range(sequence.size())]


def plan_of(frame: DataFrame) -> Any:
    return frame._jdf.queryExecution().analyzed()


def frame_of(spark: SparkSession, plan: Any) -> DataFrame:
    return DataFrame(spark._jvm.org.apache.spark.sql.classic.Dataset.ofRows(spark._jsparkSession, plan), spark)


def column_of(spark: SparkSession, expression: Any) -> Column:
    return Column(spark._jvm.org.apache.spark.sql.classic.ExpressionUtils.column(expression))


def operators(plan: Any) -> Iterator[Any]:
    """Yields the operators of the SQL itself, also those of its subqueries."""
    if plan.nodeName() == "View":
        return
    yield plan
    for child in elements(plan.children()) + elements(plan.subqueries()):
        yield from operators(child)


def parts_of(expression: Any) -> Iterator[Any]:
    yield expression
    for child in elements(expression.children()):
        yield from parts_of(child)


def names_in(expression: Any) -> set[str]:
    return {attribute.name().lower() for attribute in elements(expression.references().toSeq())}


class Outline:
    """All operators and expressions of a plan, and the names from which each name gets its values."""

    def __init__(self, frame: DataFrame) -> None:
        self.plan = plan_of(frame)
        self.operators = list(operators(self.plan))
        # Each expression, with its kind and the whole one that it is a part of.
        self.expressions: list[tuple[str, Any, Any]] = []
        self.origins: dict[str, set[str]] = defaultdict(set)
        for operator in self.operators:
            self.add(operator)

    def add(self, operator: Any) -> None:
        for whole in elements(operator.expressions()):
            for part in parts_of(whole):
                kind = part.nodeName()
                self.expressions.append((kind, part, whole))
                if kind == "Alias":
                    self.origins[part.name().lower()] |= names_in(part)

        if operator.nodeName() == "Generate":
            for attribute in elements(operator.generatorOutput()):
                self.origins[attribute.name().lower()] |= names_in(operator.generator())
        elif operator.nodeName() in ("Union", "Intersect", "Except"):
            for attributes in zip(*(elements(child.output()) for child in elements(operator.children())), strict=True):
                self.origins[attributes[0].name().lower()] |= {attribute.name().lower() for attribute in attributes}

    def sources_of(self, names: set[str]) -> set[str]:
        """Returns these names and all that they come from. Columns of several tables that share a name are taken for one."""
        found = set(names)
        pending = list(names)
        while pending:
            new = self.origins[pending.pop()] - found
            found |= new
            pending += new
        return found

    def clock(self) -> str | None:
        """Returns `time` or `date` if the results change with that."""
        kinds = {kind for kind, _, _ in self.expressions}
        if kinds & CLOCK_TIMES:
            return "time"
        return "date" if CLOCK_DATE in kinds else None
