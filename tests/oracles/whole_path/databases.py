"""Access to each database through its own client."""
import pathlib
import sqlite3
import subprocess

from values import from_client_text, parse_json

BINARY_TYPES = ("blob", "varbinary(40)", "binary(4)")


def quote_name(name, quote='"'):
    """Quotes an SQL identifier."""
    return quote + name.replace(quote, quote * 2) + quote


def run_client(argv, text):
    result = subprocess.run(argv, input=text, capture_output=True, encoding="utf-8", check=False)
    if result.returncode:
        raise RuntimeError(f"{argv[0]}: {result.stderr.strip()[:500]}: {text[:500]}")
    return result.stdout


class Postgres:
    """A server in a directory created by postgres_up (tests/servers/databases.sh)."""

    name = types = "postgres"

    def __init__(self, directory, database="postgres"):
        port = pathlib.Path(directory, "port").read_text().strip()
        self.port, self.url = port, f"postgres://postgres@127.0.0.1:{port}/{database}"
        self.client = ["psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-h", str(directory), "-p", port, "-U", "postgres", database]
        self.extract_args = ["--url", self.url]

    def execute(self, sql):
        return run_client(self.client, "SET TimeZone = 'UTC';\n" + sql)

    quote_name = staticmethod(quote_name)

    def literal(self, sql_type, text):
        if text is None:
            return f"NULL::{sql_type}"
        text = text.encode()
        return rf"'\x{text.decode()}'::bytea" if sql_type == "bytea" else rf"convert_from('\x{text.hex()}', 'UTF8')::{sql_type}"

    def rows(self, table, columns):
        """All rows; columns are (name, SQL type, kind)."""

        def text(name, sql_type):
            # A cast to text would strip the padding of char and add a netmask to inet.
            if sql_type.endswith("[]") or sql_type.startswith(("char(", "inet")):
                return f"to_json({quote_name(name)})::text"
            return f"encode({quote_name(name)}, 'hex')" if sql_type == "bytea" else f"{quote_name(name)}::text"

        output = self.execute(f"SELECT json_build_array({', '.join(text(name, sql_type) for name, sql_type, _ in columns)}) FROM {table}")
        for line in output.split("\n")[:-1]:
            yield tuple(from_client_text(kind, value) for (_, _, kind), value in zip(columns, parse_json(line)))


class Mariadb:
    """A server in a directory created by mariadb_up."""

    name = types = "mariadb"

    def __init__(self, directory):
        port = pathlib.Path(directory, "port").read_text().strip()
        self.port, password = port, pathlib.Path(directory, "password")
        if not password.exists():
            password.write_text("app-secret\n")
        self.client = ["mariadb", "--no-defaults", f"--socket={directory}/s.sock", "-u", "root", "-N", "-B", "--default-character-set=utf8mb4", "shop"]
        self.extract_args = ["--url", f"mysql://app@127.0.0.1:{port}/shop", "--password", f"file:{password}"]

    def execute(self, sql):
        return run_client(self.client, "SET time_zone = '+00:00';\n" + sql)

    def quote_name(self, name):
        return quote_name(name, "`")

    def literal(self, sql_type, text):
        if text is None:
            return "NULL"
        if sql_type in BINARY_TYPES:
            return f"x'{text}'"
        return f"CONVERT(x'{text.encode().hex()}' USING utf8mb4)" if text else "''"

    def rows(self, table, columns):
        def text(name, sql_type):
            name = self.quote_name(name)
            inner = f"CAST({name} AS double)" if sql_type == "float" else name
            inner = name if sql_type in BINARY_TYPES else f"CONVERT(CAST({inner} AS char) USING utf8mb4)"
            return f"HEX({inner})"

        output = self.execute(f"SELECT {', '.join(text(name, sql_type) for name, sql_type, _ in columns)} FROM {table}")
        for line in output.split("\n")[:-1]:
            cells = (None if cell == "NULL" else cell.lower() for cell in line.split("\t"))
            yield tuple(from_client_text(kind, cell if cell is None or kind == "bytes" else bytes.fromhex(cell).decode()) for (_, _, kind), cell in zip(columns, cells))


class Mysql(Mariadb):
    """A server in a directory created by mysql_up; it uses MariaDB's types and client."""

    name = "mysql"


class Sqlite:
    """A database file in WAL mode, so that writers and readers do not block each other."""

    name = types = "sqlite"

    def __init__(self, path):
        self.path = path
        self.extract_args = ["--url", f"sqlite:{path}"]
        self.execute("PRAGMA journal_mode = wal")

    def execute(self, sql):
        connection = sqlite3.connect(self.path, timeout=60)
        try:
            connection.executescript(sql)
        finally:
            connection.close()

    quote_name = staticmethod(quote_name)

    def literal(self, sql_type, text):
        if text is None:
            return "NULL"
        if sql_type in ("INTEGER", "REAL"):
            return text
        return f"x'{text}'" if sql_type == "BLOB" else f"CAST(x'{text.encode().hex()}' AS text)"

    def rows(self, table, columns):
        connection = sqlite3.connect(self.path)
        for row in connection.execute(f"SELECT {', '.join(quote_name(name) for name, _, _ in columns)} FROM {table}"):
            yield tuple(from_client_text(kind, text(value)) for (_, _, kind), value in zip(columns, row))
        connection.close()


class RedisClient:
    def __init__(self, port):
        self.url, self.client = f"redis://127.0.0.1:{port}", ["redis-cli", "-e", "-p", port]

    def execute(self, *words):
        return run_client([*self.client, *words], "")

    def for_each_key(self, pattern, lua):
        """Evaluates a Lua expression for each `key` that matches the pattern, and returns the results as lines."""
        script = f"local all = {{}} for _, key in ipairs(redis.call('KEYS', ARGV[1])) do all[#all + 1] = {lua} end return all"
        return filter(None, self.execute("EVAL", script, "0", pattern).split("\n"))

    def rows(self, table):
        """The rows that nosql-put has stored, as JSON objects."""
        return [row for line in self.for_each_key(f"{table}:*", "redis.call('GET', key)") if (row := parse_json(line).get("row"))]


def text(value):
    if value is None or isinstance(value, str):
        return value
    return value.hex() if isinstance(value, bytes) else repr(value).replace("inf", "Infinity")
