"""The databases, spoken with by their own clients."""
import pathlib
import sqlite3
import subprocess

from values import parsed, written


def quoted(name, mark='"'):
    """A name in SQL."""
    return mark + name.replace(mark, mark * 2) + mark


def asked(words, text):
    done = subprocess.run(words, input=text, capture_output=True, encoding="utf-8", check=False)
    if done.returncode:
        raise RuntimeError(f"{words[0]}: {done.stderr.strip()[:500]}: {text[:500]}")
    return done.stdout


class Postgres:
    """In a folder as postgres_up makes it (tests/servers/databases.sh)."""

    name = types = "postgres"

    def __init__(self, folder, database="postgres"):
        port = pathlib.Path(folder, "port").read_text().strip()
        self.url = f"postgres://postgres@127.0.0.1:{port}/{database}"
        self.client = ["psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-h", str(folder), "-p", port, "-U", "postgres", database]
        self.words = ["--url", self.url]

    def do(self, sql):
        return asked(self.client, "SET TimeZone = 'UTC';\n" + sql)

    quoted = staticmethod(quoted)

    def literal(self, of, text):
        if text is None:
            return f"NULL::{of}"
        text = text.encode()
        return rf"'\x{text.decode()}'::bytea" if of == "bytea" else rf"convert_from('\x{text.hex()}', 'UTF8')::{of}"

    def rows(self, table, columns):
        """All rows; columns are (name, SQL type, kind)."""

        def text(name, of):
            # As text char would lose its blanks, and an address would gain a mask.
            if of.endswith("[]") or of.startswith(("char(", "inet")):
                return f"to_json({quoted(name)})::text"
            return f"encode({quoted(name)}, 'hex')" if of == "bytea" else f"{quoted(name)}::text"

        said = self.do(f"SELECT json_build_array({', '.join(text(name, of) for name, of, _ in columns)}) FROM {table}")
        for line in said.split("\n")[:-1]:
            yield tuple(written(kind, value) for (_, _, kind), value in zip(columns, parsed(line)))


class Mariadb:
    """In a folder as mariadb_up makes it."""

    name = types = "mariadb"

    def __init__(self, folder):
        port = pathlib.Path(folder, "port").read_text().strip()
        password = pathlib.Path(folder, "password")
        if not password.exists():
            password.write_text("app-secret\n")
        self.client = ["mariadb", "--no-defaults", f"--socket={folder}/s.sock", "-u", "root", "-N", "-B", "--default-character-set=utf8mb4", "shop"]
        self.words = ["--url", f"mysql://app@127.0.0.1:{port}/shop", "--password", f"file:{password}"]

    def do(self, sql):
        return asked(self.client, "SET time_zone = '+00:00';\n" + sql)

    def quoted(self, name):
        return quoted(name, "`")

    def literal(self, of, text):
        if text is None:
            return "NULL"
        if of == "blob":
            return f"x'{text}'"
        return f"CONVERT(x'{text.encode().hex()}' USING utf8mb4)" if text else "''"

    def rows(self, table, columns):
        def text(name, of):
            name = self.quoted(name)
            inner = {"blob": name, "float": f"CAST(CAST({name} AS double) AS char)"}.get(of, f"CONVERT(CAST({name} AS char) USING utf8mb4)")
            return f"HEX({inner})"

        said = self.do(f"SELECT {', '.join(text(name, of) for name, of, _ in columns)} FROM {table}")
        for line in said.split("\n")[:-1]:
            cells = (None if cell == "NULL" else cell.lower() for cell in line.split("\t"))
            yield tuple(written(kind, cell if cell is None or kind == "bytes" else bytes.fromhex(cell).decode()) for (_, _, kind), cell in zip(columns, cells))


class Mysql(Mariadb):
    """In a folder as mysql_up makes it; it has MariaDB's types, and answers its client."""

    name = "mysql"


class Sqlite:
    """A file; writers and readers do not wait for each other."""

    name = types = "sqlite"

    def __init__(self, path):
        self.path = path
        self.words = ["--url", f"sqlite:{path}"]
        self.do("PRAGMA journal_mode = wal")

    def do(self, sql):
        link = sqlite3.connect(self.path, timeout=60)
        try:
            link.executescript(sql)
        finally:
            link.close()

    quoted = staticmethod(quoted)

    def literal(self, of, text):
        if text is None:
            return "NULL"
        if of in ("INTEGER", "REAL"):
            return text
        return f"x'{text}'" if of == "BLOB" else f"CAST(x'{text.encode().hex()}' AS text)"

    def rows(self, table, columns):
        link = sqlite3.connect(self.path)
        for row in link.execute(f"SELECT {', '.join(quoted(name) for name, _, _ in columns)} FROM {table}"):
            yield tuple(written(kind, text(value)) for (_, _, kind), value in zip(columns, row))
        link.close()


def text(value):
    if value is None or isinstance(value, str):
        return value
    return value.hex() if isinstance(value, bytes) else repr(value).replace("inf", "Infinity")
