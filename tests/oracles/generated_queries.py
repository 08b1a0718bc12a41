"""Generates tables, changes and queries for tests/e2e/streaming/query-results.sh, and compares results with the databases' own.

    generated_queries.py SEED document COUNT    prints the queries of the document
    generated_queries.py SEED rows SYSTEM ROUND prints the statements of a round; the first creates the tables
    generated_queries.py SEED compare NAME      reads the results of Spark as JSON, and runs the query in its database
"""
import decimal
import json
import random
import subprocess
import sys
from collections import Counter
from pathlib import Path

WORDS = ["spring", "SPRING", "Spring ", "fall", "Fäll", "FALL", "café", "cafe", "a_b", "a-b", "Zoo", "zoo", "", "10", "9", "Plzeň", "PLZEN"]
TEXTS = {
    "pg": {"plain": "text", "local": 'text COLLATE "en-x-icu"', "padded": "char(8)", "folded": "citext"},
    "my": {"general": "varchar(9) COLLATE utf8mb4_general_ci", "unicode": "varchar(9) COLLATE utf8mb4_unicode_ci",
           "bytes": "varchar(9) COLLATE utf8mb4_bin", "exact": "varchar(9) COLLATE utf8mb4_nopad_bin", "czech": "varchar(9) COLLATE utf8mb4_czech_ci"},
}
NUMBERS = {"pg": {"units": "int", "price": "numeric", "rate": "numeric(12,7)"}, "my": {"units": "int", "price": "decimal(20,8)", "rate": "decimal(12,7)"}}
# More than the first layer of a checkpoint takes at once.
ROW_COUNT = 2500
SHAPES = [
    "SELECT id AS k, {number} AS a FROM {items} WHERE {text} = '{word}' AND id % 7 = 0",
    "SELECT min(id) AS k, count(*) AS a, sum({number}) AS b FROM {items} GROUP BY {text}",
    "SELECT shop AS k, sum({number}) AS a, count({text}) AS b, max(units) AS c FROM {items} WHERE {text} <> '{word}' GROUP BY shop HAVING count(*) > 3",
    "SELECT city AS k, sum({number}) AS a, min(rate) AS b FROM {items} i JOIN {shops} s ON i.shop = s.id GROUP BY city",
    "SELECT i.id AS k, city AS a FROM {items} i LEFT JOIN {shops} s ON i.shop = s.id WHERE i.id % 5 = 0 AND {text} IN ('{word}', 'zoo')",
    "SELECT 0 AS k, count(DISTINCT {text}) AS a, sum(CASE WHEN {text} = '{word}' THEN {number} END) AS b FROM {items}",
    "SELECT 0 AS k, count(*) AS a, round(avg(units), 2) AS b FROM {items} WHERE {text} LIKE 'f%'",
    "SELECT shop AS k, count(*) AS a FROM {items} WHERE {text} > '{word}' GROUP BY 1 ORDER BY a DESC, k LIMIT 3",
]


def queries(seed, count):
    dice = random.Random(seed)
    for index in range(count):
        system = ["pg", "my"][(index + index // len(SHAPES)) % 2]
        sql = SHAPES[index % len(SHAPES)].format(
            items=f"{system}_items", shops=f"{system}_shops", text=dice.choice(list(TEXTS[system])), word=dice.choice(WORDS),
            number=dice.choice(["units", "price", "price * rate", "price * units - rate"]))
        yield f"{system}-{index}", sql


def random_value(dice, system, column):
    if dice.random() < 0.05:
        return "NULL"
    if column in TEXTS[system]:
        return f"'{dice.choice(WORDS)}'"
    if column in ("units", "shop"):
        return str(dice.randrange(-5, 400) if column == "units" else dice.randrange(12))
    return f"{dice.randrange(10 ** 9) / 10 ** dice.choice([2, 5, 7]) % 9000:.7f}"


def statements(seed, system, number):
    dice = random.Random(f"{seed} {system} {number}")
    columns = {"shop": "int"} | NUMBERS[system] | TEXTS[system]

    def row(key):
        return f'({key}, {", ".join(random_value(dice, system, column) for column in columns)})'

    if number == 0:
        yield f'CREATE TABLE items (id int PRIMARY KEY, {", ".join(f"{name} {kind}" for name, kind in columns.items())})'
        yield "CREATE TABLE shops (id int PRIMARY KEY, city int)"
        yield f'INSERT INTO shops VALUES {", ".join(f"({key}, {key % 4})" for key in range(10))}'
        yield f'INSERT INTO items VALUES {", ".join(map(row, range(ROW_COUNT)))}'
        return

    for key in range(ROW_COUNT + 20 * number, ROW_COUNT + 20 * number + 20):
        column = dice.choice(list(columns))
        yield f"INSERT INTO items VALUES {row(key)}"
        yield f"UPDATE items SET {column} = {random_value(dice, system, column)} WHERE id = {dice.randrange(key)}"
        yield f"DELETE FROM items WHERE id = {dice.randrange(key)}"
    if number % 2 == 0:
        yield f"UPDATE shops SET city = {dice.randrange(6)} WHERE id = {dice.randrange(10)}"
        yield f"DELETE FROM items WHERE shop = {dice.randrange(12)} OR units > 395"
        if system == "pg":
            yield f"UPDATE items SET price = 1234567.000000000003 WHERE id = {ROW_COUNT + 20 * number + 19}"


def source_rows(system, sql):
    sql = sql.replace(f"{system}_", "")
    if system == "pg":
        port = Path("pg/port").read_text().strip()
        client = ["psql", "-XqAt", "-F\t", "-Pnull=NULL", "-h", Path("pg").resolve(), "-p", port, "-U", "postgres", "-c"]
    else:
        client = ["mariadb", "--no-defaults", "--default-character-set=utf8mb4", "--socket=maria/s.sock", "-uroot", "-BN", "shop", "-e"]
    lines = subprocess.run([*client, sql], check=True, capture_output=True, text=True).stdout.splitlines()
    return [tuple(None if field == "NULL" else decimal.Decimal(field) for field in line.split("\t")) for line in lines]


def compare(seed, name):
    system, index = name.split("-")
    sql = dict(queries(seed, int(index) + 1))[name]
    latest = {message["key"]: message["payload"] for message in map(json.loads, sys.stdin)}
    found = Counter(tuple(json.loads(value, parse_float=decimal.Decimal).values()) for value in latest.values() if value)
    expected = Counter(source_rows(system, sql))
    if found != expected:
        sys.exit(f"{sql}\nonly Spark: {list(found - expected)[:3]}\nonly the database: {list(expected - found)[:3]}")


def main(seed, verb, *arguments):
    if verb == "document":
        for name, sql in queries(seed, int(arguments[0])):
            print("  -", json.dumps({"name": name, "key": ["k"], "sql": sql}, ensure_ascii=False))
    elif verb == "rows":
        print(*statements(seed, arguments[0], int(arguments[1])), sep=";\n", end=";\n")
    else:
        compare(seed, *arguments)


if __name__ == "__main__":
    main(*sys.argv[1:])
