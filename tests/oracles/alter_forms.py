"""The forms of ALTER TABLE in PostgreSQL 18 and MariaDB 10.11, as events for capture_histories.py.

The lists follow the synopses that `\\h ALTER TABLE` and `HELP 'ALTER TABLE'` print. Each table has the columns id, n and note.

    {t}      the table                          {alter}  ALTER TABLE {t}
    {c}      a name that only this form uses    {x}      such a name for another table or object
    {data}   the server's data directory

Random writes give a column whose name ends in _ref the values 1 to 3, and leave one that ends in _fixed alone. New rows get
IDs below 1000.
"""
from dataclasses import dataclass


@dataclass(frozen=True)
class Write:
    """Random writes to another table, or to another thousand of IDs."""

    table: str
    first_id: int = 1000

    def __str__(self) -> str:
        return f"(writes to {self.table})"


@dataclass(frozen=True)
class CancelledDetach:
    """A DETACH PARTITION CONCURRENTLY that is cancelled between its two transactions."""

    partition: str

    def __str__(self) -> str:
        return f"{{alter}} DETACH PARTITION {self.partition} CONCURRENTLY (cancelled)"


Step = str | Write | CancelledDetach


class Form:
    """Steps, between which rows change."""

    def __init__(
        self,
        *steps: Step,
        column: str = "",
        key: str = "PRIMARY KEY (id)",
        options: str = "",
        before: tuple[Step, ...] | str = (),
        becomes: str = "{t}",
        repair: str = "",
        loses_identity: bool = False,
        may_expose: bool = False,
    ) -> None:
        self.steps = steps
        # Parts of CREATE TABLE, and the steps before the first snapshot.
        self.column, self.key, self.options = column, key, options
        self.before = (before,) if isinstance(before, str) else before
        # The table's name afterwards.
        self.becomes = becomes
        # What an administrator does about the alarm.
        self.repair = repair
        # PostgreSQL refuses updates and deletes until the capture has taken such a table out of its publication.
        self.loses_identity = loses_identity
        # It also runs on tables with private columns.
        self.may_expose = may_expose

    def __str__(self) -> str:
        return "; ".join(map(str, self.steps)).replace("{alter}", "ALTER TABLE {t}").replace("\n", " ")


@dataclass(frozen=True)
class Forms:
    # Any of these can follow each other on one table.
    stackable: list[Form]
    solitary: list[Form]
    # The forms that cannot run, with the reasons.
    left_out: dict[str, str]


INT, TEXT, VARCHAR = "{c} int", "{c} text", "{c} varchar(40)"
FILL = "UPDATE {t} SET {c} = 0 WHERE {c} IS NULL; "
REF = "{c}_ref int DEFAULT 1"
PARENT = "CREATE TABLE {x} (id int PRIMARY KEY); INSERT INTO {x} VALUES (1), (2), (3), (4), (5)"
FOREIGN_KEY = "{alter} ADD CONSTRAINT {x}_fk FOREIGN KEY ({c}_ref) REFERENCES {x} (id)"
CASCADE = "UPDATE {t} SET {c}_ref = 4 + id % 2 WHERE id % 3 = 0; UPDATE {x} SET id = 6 WHERE id = 5; DELETE FROM {x} WHERE id = 4"


def foreign_key(action: str) -> Form:
    return Form(f"{FOREIGN_KEY} ON DELETE {action} ON UPDATE {action}", CASCADE, column=REF, before=PARENT)


# The forms that both systems spell alike.
COMMON = [
    Form("{alter} ADD COLUMN {c} int"),
    Form("{alter} ADD COLUMN IF NOT EXISTS {c} int DEFAULT 7", column=INT),
    Form("{alter} ADD {c} int NOT NULL DEFAULT 7", may_expose=True),
    Form("{alter} ADD {c} int DEFAULT 7; {alter} ALTER {c} DROP DEFAULT"),
    Form("{alter} ADD {c} int CHECK ({c} >= 0)"),
    Form("{alter} ADD {c} int UNIQUE"),
    Form("{alter} ADD {c} int GENERATED ALWAYS AS (n * 2) STORED"),
    Form("{alter} ADD {c} int GENERATED ALWAYS AS (n * 2) VIRTUAL"),
    Form("{alter} ADD {c}_ref int DEFAULT 1 REFERENCES {x} (id) ON DELETE CASCADE ON UPDATE CASCADE", CASCADE, before=PARENT),
    Form("{alter} ADD {c} int DEFAULT 7", "{alter} DROP {c}"),
    Form("{alter} DROP COLUMN {c} RESTRICT", column=INT, may_expose=True),
    Form("{alter} DROP COLUMN IF EXISTS {c} CASCADE", column=INT),
    Form("{alter} DROP {c}, ADD {c}_new text", column=INT),
    Form("{alter} DROP {c}; {alter} ADD {c} int", column=INT),
    Form("{alter} ALTER COLUMN {c} SET DEFAULT 7", column=INT),
    Form("{alter} ALTER COLUMN {c} DROP DEFAULT", column="{c} int DEFAULT 7"),
    Form("{alter} RENAME COLUMN {c} TO {c}_new", column=INT),
    Form("{alter} RENAME COLUMN {c} TO {c}_old; {alter} RENAME COLUMN {c}_b TO {c}; {alter} RENAME COLUMN {c}_old TO {c}_b",
         column="{c} int, {c}_b int"),
    Form("{alter} ADD CONSTRAINT {x} CHECK (id > 0)", "{alter} DROP CONSTRAINT IF EXISTS {x}"),
    Form("{alter} ADD CONSTRAINT {x} UNIQUE ({c})", column="{c} int NOT NULL"),
    Form(FOREIGN_KEY, column=REF, before=PARENT),
    Form(FOREIGN_KEY + " ON DELETE RESTRICT ON UPDATE NO ACTION", column=REF, before=PARENT),
    foreign_key("CASCADE"),
    foreign_key("SET NULL"),
    Form(f"{FOREIGN_KEY} ON DELETE CASCADE ON UPDATE CASCADE; {CASCADE}; {{alter}} DROP CONSTRAINT {{x}}_fk", column=REF, before=PARENT),
]
COMMON_SOLITARY = [
    Form("{alter} RENAME TO {t}_renamed", becomes="{t}_renamed", may_expose=True),
    Form("{alter} RENAME TO {x}; UPDATE {x} SET n = 0; ALTER TABLE {x} RENAME TO {t}", may_expose=True),
    Form("{alter} RENAME COLUMN id TO id_new"),
    Form("{alter} RENAME COLUMN {secret} TO {secret}_new", may_expose=True),
    Form("{alter} ADD PRIMARY KEY (id)", key=""),
    Form("{alter} ADD {c} int DEFAULT 7", key=""),
]

TRIGGER = "CREATE TRIGGER {c} BEFORE UPDATE ON {t} FOR EACH ROW EXECUTE FUNCTION negate_n()"
RULE = "CREATE RULE {c} AS ON UPDATE TO {t} DO ALSO NOTIFY {c}"
IDENTITY = "{c} int GENERATED ALWAYS AS IDENTITY"
STORED = "{c} int GENERATED ALWAYS AS (n * 2) STORED"
POLICY = "CREATE POLICY even ON {t} USING (id % 2 = 0)"
NO_ROW_SECURITY = "{alter} DISABLE ROW LEVEL SECURITY"
FORCED = POLICY + "; {alter} ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY"
TABLESPACE = "RESET ROLE; SET allow_in_place_tablespaces = on; CREATE TABLESPACE {x} OWNER app LOCATION ''"
BY_RANGE = "PARTITION BY RANGE (id)"
RANGES = ("CREATE TABLE {t}_low PARTITION OF {t} FOR VALUES FROM (MINVALUE) TO (500); "
          "CREATE TABLE {t}_high PARTITION OF {t} FOR VALUES FROM (500) TO (1000)")
LIKE = "CREATE TABLE {x} (LIKE {t} INCLUDING ALL)"
ATTACH = "{alter} ATTACH PARTITION {x} FOR VALUES FROM (1000) TO (MAXVALUE)"
DETACHED = (RANGES, LIKE, Write("{x}"))
ATTACHED = (*DETACHED, ATTACH)
ROW_TYPE = "CREATE TYPE {x} AS (id int, n int, note text)"

POSTGRES_SETUP = """
    CREATE FUNCTION negate_n() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n := -NEW.n; RETURN NEW; END';
    CREATE SCHEMA archive;
    RESET ROLE;
    CREATE ROLE stranger;
    CREATE EXTENSION btree_gist;
    CREATE ACCESS METHOD other_heap TYPE TABLE HANDLER heap_tableam_handler"""

POSTGRES = Forms(
    stackable=[
        *COMMON,
        Form("{alter} ADD {c} text COLLATE \"C\" NULL DEFAULT md5(random()::text)"),
        Form("{alter} ADD {c} bigint GENERATED ALWAYS AS IDENTITY"),
        Form("{alter} ADD {c}_fixed serial"),
        Form("CREATE DOMAIN {x} AS int DEFAULT 7; {alter} ADD {c}_fixed {x}"),
        Form("ALTER TABLE IF EXISTS ONLY {t} ADD {c} jsonb DEFAULT '[1]'"),
        Form("ALTER TABLE {t} * ALTER COLUMN {c} SET DATA TYPE bigint", column=INT, may_expose=True),
        Form("{alter} ALTER {c} TYPE smallint USING {c} % 1000", column=INT),
        Form("{alter} ALTER {c} TYPE int USING {c} / 2", column=INT),
        Form("{alter} ALTER {c} TYPE text", column=INT),
        Form("{alter} ALTER {c} TYPE int USING length({c})", column=TEXT),
        Form("{alter} ALTER {c} TYPE text COLLATE \"C\"", column=VARCHAR),
        Form("{alter} ALTER {c} TYPE jsonb USING to_jsonb({c})", column=TEXT),
        Form("{alter} ALTER {c} TYPE numeric(12,2)", column="{c} numeric(8,2)"),
        Form("{alter} ALTER {c} TYPE numeric(8,1)", column="{c} numeric(8,2)"),
        Form("{alter} ALTER {c} TYPE numeric(14,2)", column=INT),
        Form("{alter} ALTER {c} TYPE float8", column="{c} real"),
        Form("{alter} ALTER {c} TYPE timestamp", column="{c} date"),
        Form("{alter} ALTER {c} TYPE timestamp(0)", column="{c} timestamp"),
        Form("SET timezone = 'UTC'; {alter} ALTER {c} TYPE timestamptz", column="{c} timestamp"),
        Form("SET timezone = 'Asia/Tokyo'; {alter} ALTER {c} TYPE timestamptz", column="{c} timestamp"),
        Form(FILL + "{alter} ALTER {c} SET NOT NULL", column=INT),
        Form("{alter} ALTER {c} DROP NOT NULL", column="{c} int NOT NULL"),
        Form("{alter} ALTER {c} SET EXPRESSION AS (n * 3)", column=STORED),
        Form("{alter} ALTER {c} DROP EXPRESSION IF EXISTS", column=STORED),
        Form("{alter} ALTER {c} ADD GENERATED BY DEFAULT AS IDENTITY (START 5)", column="{c} int NOT NULL"),
        Form("{alter} ALTER {c} SET GENERATED BY DEFAULT SET INCREMENT BY 2 RESTART WITH 500", column=IDENTITY),
        Form("{alter} ALTER {c} DROP IDENTITY IF EXISTS", column=IDENTITY),
        Form("{alter} ALTER n SET STATISTICS 50", "{alter} ALTER n SET STATISTICS DEFAULT"),
        Form("{alter} ALTER n SET (n_distinct = 5)", "{alter} ALTER n RESET (n_distinct)"),
        Form(*(f"{{alter}} ALTER note SET STORAGE {storage}" for storage in ("PLAIN", "MAIN", "EXTENDED", "EXTERNAL", "DEFAULT"))),
        Form("{alter} ALTER note SET COMPRESSION pglz"),
        Form("{alter} ADD CONSTRAINT {x} CHECK (id > 0) NO INHERIT NOT VALID", "{alter} VALIDATE CONSTRAINT {x}",
             "{alter} RENAME CONSTRAINT {x} TO {x}_new", "{alter} DROP CONSTRAINT {x}_new CASCADE"),
        Form("{alter} ADD CHECK (id < 0) NOT ENFORCED"),
        Form(FILL + "{alter} ADD CONSTRAINT {x} NOT NULL {c}", "{alter} ALTER CONSTRAINT {x} NO INHERIT", "{alter} ALTER CONSTRAINT {x} INHERIT",
             column=INT),
        Form("{alter} ADD UNIQUE NULLS NOT DISTINCT ({c}) INCLUDE (n) WITH (fillfactor = 70) USING INDEX TABLESPACE pg_default",
             column="{c} int NOT NULL"),
        Form("{alter} ADD EXCLUDE USING gist ({c} WITH =) WHERE (id > 5)", column=INT),
        Form("{alter} ADD UNIQUE (id, {c} WITHOUT OVERLAPS)", column="{c} int4range"),
        Form("CREATE UNIQUE INDEX {x} ON {t} ({c})", "{alter} ADD UNIQUE USING INDEX {x} DEFERRABLE INITIALLY DEFERRED", column=INT),
        foreign_key("SET DEFAULT"),
        Form(FOREIGN_KEY + " MATCH FULL NOT VALID", "{alter} ALTER CONSTRAINT {x}_fk DEFERRABLE INITIALLY DEFERRED",
             "{alter} ALTER CONSTRAINT {x}_fk NOT ENFORCED", "{alter} ALTER CONSTRAINT {x}_fk ENFORCED", column=REF, before=PARENT),
        Form("{alter} ADD FOREIGN KEY ({c}_ref, PERIOD {c}) REFERENCES {x} (id, PERIOD span)", column=REF + ", {c} int4range",
             before="CREATE TABLE {x} (id int, span int4range, PRIMARY KEY (id, span WITHOUT OVERLAPS)); "
                    "INSERT INTO {x} SELECT generate_series(1, 3), '[0,)'"),
        Form("{alter} DISABLE TRIGGER {c}", "{alter} ENABLE TRIGGER {c}", "{alter} ENABLE REPLICA TRIGGER {c}", "{alter} ENABLE ALWAYS TRIGGER {c}",
             before=TRIGGER),
        Form("{alter} DISABLE TRIGGER USER", "{alter} ENABLE TRIGGER USER", "RESET ROLE; {alter} DISABLE TRIGGER ALL",
             "RESET ROLE; {alter} ENABLE TRIGGER ALL", before=TRIGGER),
        Form("{alter} DISABLE RULE {c}", "{alter} ENABLE RULE {c}", "{alter} ENABLE REPLICA RULE {c}", "{alter} ENABLE ALWAYS RULE {c}", before=RULE),
        Form("{alter} CLUSTER ON {t}_pkey; CLUSTER {t}", "{alter} SET WITHOUT CLUSTER"),
        Form("{alter} SET WITHOUT OIDS"),
        Form("{alter} SET ACCESS METHOD other_heap", "{alter} SET ACCESS METHOD DEFAULT"),
        Form("{alter} SET TABLESPACE {x}", before=TABLESPACE),
        Form("{alter} SET (fillfactor = 50, toast_tuple_target = 128)", "{alter} RESET (fillfactor)"),
        Form("{alter} REPLICA IDENTITY FULL"),
        Form("{alter} REPLICA IDENTITY FULL", "{alter} REPLICA IDENTITY DEFAULT"),
        Form("{alter} OWNER TO CURRENT_ROLE", "{alter} OWNER TO CURRENT_USER"),
    ],
    solitary=[
        *COMMON_SOLITARY,
        Form("{alter} SET SCHEMA archive", becomes="archive.{t}", may_expose=True),
        Form("ALTER TABLE ALL IN TABLESPACE {x} OWNED BY app SET TABLESPACE pg_default", before=(TABLESPACE, "{alter} SET TABLESPACE {x}")),
        Form("{alter} ALTER id TYPE bigint USING id + 1000"),
        Form("{alter} ALTER id TYPE text"),
        Form("{alter} ADD {c}_fixed serial PRIMARY KEY", key=""),
        Form("{alter} DROP CONSTRAINT {t}_pkey", loses_identity=True),
        Form("{alter} DROP {c}", column=INT, key="PRIMARY KEY (id, {c})", loses_identity=True),
        Form("{alter} DROP CONSTRAINT {t}_pkey, ADD PRIMARY KEY ({c}, id)", column="{c} int NOT NULL"),
        Form("{alter} DROP CONSTRAINT {t}_pkey, ADD PRIMARY KEY (id) DEFERRABLE", loses_identity=True),
        Form("{alter} DROP CONSTRAINT {t}_pkey, ADD PRIMARY KEY (id, {c} WITHOUT OVERLAPS)", column="{c} int4range NOT NULL"),
        Form("CREATE UNIQUE INDEX {x} ON {t} (id)", "{alter} DROP CONSTRAINT {t}_pkey, ADD PRIMARY KEY USING INDEX {x}"),
        Form("{alter} REPLICA IDENTITY USING INDEX {x}", column="{c} int NOT NULL", before="CREATE UNIQUE INDEX {x} ON {t} ({c})"),
        Form("{alter} REPLICA IDENTITY NOTHING", loses_identity=True),
        Form("{alter} REPLICA IDENTITY FULL", key=""),
        Form("{alter} ENABLE ROW LEVEL SECURITY", before=POLICY),
        Form("{alter} ENABLE ROW LEVEL SECURITY", "{alter} FORCE ROW LEVEL SECURITY", "{alter} ADD {c} int DEFAULT 7", before=POLICY,
             repair=NO_ROW_SECURITY),
        Form(FORCED, "{alter} ADD {c} int DEFAULT 7", "{alter} NO FORCE ROW LEVEL SECURITY"),
        Form(FORCED, "{alter} ADD {c} int DEFAULT 7", NO_ROW_SECURITY),
        Form("RESET ROLE; {alter} OWNER TO stranger", repair="RESET ROLE; {alter} OWNER TO app"),
        Form("RESET ROLE; {alter} OWNER TO SESSION_USER, ADD {c} int DEFAULT 7", repair="RESET ROLE; {alter} OWNER TO app"),
        # The server refuses SET UNLOGGED for a table that a publication names, but not for a partition of one.
        Form("{alter} SET LOGGED", key="", before="{alter} SET UNLOGGED; {alter} ADD PRIMARY KEY (id)"),
        Form("{alter} SET UNLOGGED", key=""),
        Form("ALTER TABLE {t}_low SET UNLOGGED", options=BY_RANGE, before=RANGES),
        Form("ALTER TABLE {t}_low SET UNLOGGED; UPDATE {t} SET n = 0", "ALTER TABLE {t}_low SET LOGGED", options=BY_RANGE, before=RANGES),
        Form("{alter} INHERIT {x}", before=(LIKE, Write("{x}")), may_expose=True),
        Form("{alter} NO INHERIT {x}", before=(LIKE, Write("{x}"), "{alter} INHERIT {x}"), may_expose=True),
        Form("{alter} OF {x}", "ALTER TYPE {x} ADD ATTRIBUTE {c} int CASCADE", "{alter} NOT OF", before=ROW_TYPE),
        Form(ATTACH, options=BY_RANGE, before=DETACHED, may_expose=True),
        Form("{alter} ATTACH PARTITION {x} DEFAULT", options=BY_RANGE, before=DETACHED),
        Form("{alter} ATTACH PARTITION {x} FOR VALUES IN (1000, 1001)", options="PARTITION BY LIST (id)",
             before=("CREATE TABLE {t}_rest PARTITION OF {t} DEFAULT", LIKE, "INSERT INTO {x} VALUES (1000)")),
        Form("{alter} DETACH PARTITION {x}; UPDATE {x} SET n = 0; {alter} ATTACH PARTITION {x} FOR VALUES WITH (MODULUS 2, REMAINDER 1)",
             options="PARTITION BY HASH (id)", before="CREATE TABLE {t}_even PARTITION OF {t} FOR VALUES WITH (MODULUS 2, REMAINDER 0); "
                                                      "CREATE TABLE {x} PARTITION OF {t} FOR VALUES WITH (MODULUS 2, REMAINDER 1)"),
        Form("{alter} DETACH PARTITION {x}", Write("{x}"), options=BY_RANGE, before=ATTACHED, may_expose=True),
        Form("{alter} DETACH PARTITION {x} CONCURRENTLY", options=BY_RANGE, before=ATTACHED),
        Form(CancelledDetach("{x}"), "{alter} DETACH PARTITION {x} FINALIZE", options=BY_RANGE, before=ATTACHED),
        Form(CancelledDetach("{x}"), options=BY_RANGE, before=ATTACHED, repair="{alter} DETACH PARTITION {x} FINALIZE"),
        Form("{alter} ALTER n TYPE int USING n + 1", options=BY_RANGE, before=RANGES),
        Form("{alter} ADD {c} int DEFAULT 7", options=BY_RANGE, before=RANGES),
        Form("ALTER TABLE {t}_low REPLICA IDENTITY FULL", options=BY_RANGE, before=RANGES),
    ],
    left_out={
        "ADD FOREIGN KEY … MATCH PARTIAL": "the server has not implemented it",
        "ALL IN TABLESPACE … NOWAIT": "it fails at random beside a reader, and otherwise equals the form that waits",
    },
)

INDEX = "{alter} ADD INDEX {c} (n)"
LOW_HIGH = "PARTITION low VALUES LESS THAN (500), PARTITION high VALUES LESS THAN (1000)"
TWO_RANGES = f"{BY_RANGE} ({LOW_HIGH})"
THREE_RANGES = f"{BY_RANGE} ({LOW_HIGH}, PARTITION extra VALUES LESS THAN (2000))"
HASHED = "PARTITION BY HASH (id) PARTITIONS 3"
UNPARTITIONED = ("CREATE TABLE {x} LIKE {t}; ALTER TABLE {x} REMOVE PARTITIONING", Write("{x}"))
EXTRA_ROWS = (Write("{t}"),)
MYISAM = "ENGINE = MyISAM"
# `system` is a command of the client, which holds the lock meanwhile.
EXPORT = "FLUSH TABLES {t} FOR EXPORT;\nsystem cp -p {data}/shop/{t}.ibd {data}/../{t}.ibd\nUNLOCK TABLES"
IMPORT = "{alter} DISCARD TABLESPACE;\nsystem cp -p {data}/../{t}.ibd {data}/shop/{t}.ibd\n{alter} IMPORT TABLESPACE"
PERIOD = "{c}_from_fixed date NOT NULL DEFAULT '2001-01-01', {c}_to_fixed date NOT NULL DEFAULT '2009-01-01'"
VERSIONING, NO_VERSIONING = "{alter} ADD SYSTEM VERSIONING", "{alter} DROP SYSTEM VERSIONING"
KEEP_HISTORY = "SET system_versioning_alter_history = KEEP; "

MARIADB_SETUP = "CREATE DATABASE archive; GRANT ALL ON archive.* TO app@'127.0.0.1'; INSTALL SONAME 'ha_blackhole'"

MARIADB = Forms(
    stackable=[
        *COMMON,
        Form("{alter} ADD {c} int FIRST"),
        Form("{alter} ADD {c} varchar(40) AFTER id", may_expose=True),
        Form("{alter} ADD COLUMN ({c} int NOT NULL, {c}_b varchar(40))"),
        Form("{alter} ADD {c} double DEFAULT (id / 4)"),
        Form("{alter} ADD {c} timestamp(6) NOT NULL DEFAULT current_timestamp(6) ON UPDATE current_timestamp(6)"),
        Form("{alter} ADD {c} int INVISIBLE DEFAULT 7"),
        Form("{alter} ADD {c} text COMPRESSED"),
        Form("{alter} ALTER {c} SET DEFAULT (1 + 2)", column=INT),
        Form("{alter} ADD INDEX IF NOT EXISTS {c} USING BTREE (n DESC, note(8)) COMMENT 'drop column n'", "{alter} ALTER INDEX {c} IGNORED",
             "{alter} ALTER KEY {c} NOT IGNORED", "{alter} RENAME INDEX {c} TO {c}_new", "{alter} DROP KEY IF EXISTS {c}_new"),
        Form("{alter} ADD UNIQUE KEY {c} ({c}) USING HASH", column=TEXT),
        Form("{alter} DROP FOREIGN KEY {x}_fk", column=REF, before=(PARENT, FOREIGN_KEY + " ON DELETE CASCADE")),
        Form("{alter} CHANGE COLUMN {c} {c}_new bigint FIRST", column=INT),
        Form("{alter} CHANGE IF EXISTS {c} {c} bigint", column=INT),
        Form("{alter} CHANGE {c} {c}_b int, CHANGE {c}_b {c} int", column="{c} int, {c}_b int"),
        Form("{alter} MODIFY COLUMN {c} bigint unsigned", column=INT, may_expose=True),
        Form("{alter} MODIFY {c} int AFTER id", column=INT, may_expose=True),
        Form("{alter} MODIFY IF EXISTS {c} varchar(40)", column=INT),
        Form("{alter} MODIFY {c} decimal(12,2)", column="{c} decimal(8,2)"),
        Form("{alter} MODIFY {c} decimal(8,1)", column="{c} decimal(8,2)"),
        Form("{alter} MODIFY {c} datetime", column="{c} datetime(6)"),
        Form("SET time_zone = '+09:00'; {alter} MODIFY {c} timestamp(6) NULL", column="{c} datetime(6)"),
        Form("{alter} MODIFY {c} enum('c', 'b', 'a')", column="{c} enum('a', 'b')"),
        Form("{alter} MODIFY {c} varbinary(80)", column=VARCHAR),
        Form("{alter} MODIFY {c} varchar(40) CHARACTER SET latin1", column=VARCHAR),
        Form("{alter} MODIFY {c} int AS (n * 3) STORED", column=STORED),
        Form("{alter} MODIFY {c} int NULL", column="{c} int NOT NULL"),
        Form("SET sql_mode = ''; {alter} MODIFY {c} int NOT NULL", column=INT),
        Form("ALTER IGNORE TABLE {t} MODIFY {c} smallint", column=INT),
        Form("ALTER ONLINE TABLE IF EXISTS {t} WAIT 60 COMMENT = 'rename to other'"),
        Form("{alter} DEFAULT CHARACTER SET = latin1", "{alter} DEFAULT COLLATE = utf8mb4_bin"),
        Form("{alter} FORCE, ALGORITHM = COPY, LOCK = EXCLUSIVE", "{alter} FORCE, ALGORITHM = DEFAULT, LOCK = DEFAULT"),
        Form("{alter} AUTO_INCREMENT = 5000, AVG_ROW_LENGTH = 90, MAX_ROWS = 9000, MIN_ROWS = 1"),
        Form("{alter} STATS_AUTO_RECALC = 0, STATS_PERSISTENT = 1, STATS_SAMPLE_PAGES = 5"),
        Form("{alter} ROW_FORMAT = COMPACT", "{alter} ROW_FORMAT = REDUNDANT", "{alter} ROW_FORMAT = DYNAMIC"),
        Form("{alter} ENGINE = InnoDB"),
    ],
    solitary=[
        *COMMON_SOLITARY,
        Form("{alter} RENAME TO archive.{t}; UPDATE archive.{t} SET n = 0; ALTER TABLE archive.{t} RENAME TO shop.{t}"),
        Form("{alter} ADD {c} int DEFAULT 7, RENAME {t}_renamed", becomes="{t}_renamed", may_expose=True),
        Form("{alter} ADD {c} int, ALGORITHM = INSTANT", "{alter} ADD INDEX {c} (n), ALGORITHM = NOCOPY, LOCK = NONE",
             "{alter} DROP {c}, ALGORITHM = INPLACE, LOCK = SHARED"),
        Form("{alter} ADD FULLTEXT INDEX {c} (note)"),
        Form("{alter} ADD SPATIAL INDEX {c} ({c}_fixed)", column="{c}_fixed point NOT NULL DEFAULT (point(1, 2))"),
        Form("{alter} ADD {c}_fixed int AUTO_INCREMENT UNIQUE"),
        Form("{alter} MODIFY id varchar(40)"),
        Form("{alter} DROP PRIMARY KEY", "INSERT INTO {t} SELECT * FROM {t}"),
        Form("{alter} DROP PRIMARY KEY, ADD CONSTRAINT PRIMARY KEY ({c}, id)", column="{c} int NOT NULL"),
        Form("{alter} DROP INDEX own", "INSERT INTO {t} SELECT * FROM {t}", key="UNIQUE KEY own (id)"),
        Form("UPDATE {t} SET {c} = id % 3; ALTER IGNORE TABLE {t} ADD UNIQUE ({c})", column=INT),
        Form("ALTER IGNORE TABLE {t} ADD CONSTRAINT odd CHECK (id % 2 = 1); {alter} DROP CONSTRAINT odd"),
        Form("{alter} CONVERT TO CHARACTER SET latin1 COLLATE latin1_bin", column=VARCHAR),
        Form("{alter} CONVERT TO CHARACTER SET utf8mb4", column=VARCHAR, options="CHARACTER SET latin1"),
        Form("{alter} CONVERT TO CHARACTER SET utf16", column=VARCHAR),
        Form("{alter} DISABLE KEYS", "{alter} ENABLE KEYS", options=MYISAM, before=INDEX),
        Form("{alter} ORDER BY n, id", options=MYISAM),
        Form(EXPORT, "UPDATE {t} SET n = 0", IMPORT),
        Form("{alter} ADD PERIOD FOR valid ({c}_from_fixed, {c}_to_fixed)",
             "UPDATE {t} FOR PORTION OF valid FROM '2000-01-01' TO '2010-01-01' SET n = 0", "{alter} DROP PERIOD FOR valid", column=PERIOD),
        Form(VERSIONING, "DELETE FROM {t} WHERE id % 2 = 0", repair=NO_VERSIONING),
        Form("{alter} WITH SYSTEM VERSIONING", "DELETE FROM {t} WHERE id % 2 = 0", NO_VERSIONING),
        Form("{alter} ADD {c}_start_fixed timestamp(6) AS ROW START, ADD {c}_end_fixed timestamp(6) AS ROW END, "
             "ADD PERIOD FOR SYSTEM_TIME ({c}_start_fixed, {c}_end_fixed), ADD SYSTEM VERSIONING", "DELETE FROM {t} WHERE id % 2 = 0",
             repair=KEEP_HISTORY + "{alter} DROP {c}_start_fixed, DROP {c}_end_fixed, DROP PERIOD FOR SYSTEM_TIME, DROP SYSTEM VERSIONING"),
        Form("{alter} " + MYISAM, "{alter} CHECKSUM = 1, DELAY_KEY_WRITE = 1, PACK_KEYS = 1"),
        Form("{alter} ENGINE = Aria", "{alter} PAGE_CHECKSUM = 1, TRANSACTIONAL = 1, ROW_FORMAT = PAGE"),
        Form("{alter} MODIFY note varchar(3000), ENGINE = MEMORY"),
        Form("{alter} ENGINE = BLACKHOLE", "INSERT INTO {t} (id) VALUES (1000)", repair="{alter} ENGINE = InnoDB"),
        Form("{alter} ENGINE = MERGE, UNION = ({x}), INSERT_METHOD = LAST", Write("{x}"), options=MYISAM,
             before=("CREATE TABLE {x} LIKE {t}", Write("{x}")), repair="{alter} ENGINE = InnoDB"),
        Form("{alter} ROW_FORMAT = COMPRESSED, KEY_BLOCK_SIZE = 8"),
        Form("{alter} PAGE_COMPRESSED = 1, PAGE_COMPRESSION_LEVEL = 3, ENCRYPTED = NO, ENCRYPTION_KEY_ID = 1"),
        Form("{alter} CONNECTION = 'unused', PASSWORD = 'unused', DATA DIRECTORY = '{data}/..', INDEX DIRECTORY = '{data}/..'", options=MYISAM),
        Form("CREATE SEQUENCE {x}; ALTER TABLE {x} SEQUENCE = 0"),
        Form("{alter} " + TWO_RANGES),
        Form("{alter} PARTITION BY LINEAR KEY (id) PARTITIONS 2", "{alter} " + HASHED),
        Form("{alter} PARTITION BY LIST (id % 2) SUBPARTITION BY HASH (id) SUBPARTITIONS 2 (PARTITION a VALUES IN (0), PARTITION b VALUES IN (1))"),
        Form(VERSIONING, "{alter} PARTITION BY SYSTEM_TIME (PARTITION past HISTORY, PARTITION present CURRENT)",
             repair=KEEP_HISTORY + "{alter} REMOVE PARTITIONING; " + NO_VERSIONING),
        Form("{alter} ADD PARTITION IF NOT EXISTS (PARTITION extra VALUES LESS THAN (2000))", Write("{t}"), options=TWO_RANGES),
        Form("{alter} DROP PARTITION IF EXISTS extra", options=THREE_RANGES, before=EXTRA_ROWS),
        Form("{alter} TRUNCATE PARTITION low, extra", options=THREE_RANGES, before=EXTRA_ROWS),
        Form("{alter} COALESCE PARTITION 1", options=HASHED),
        Form("{alter} REORGANIZE PARTITION low, high INTO (PARTITION whole VALUES LESS THAN (1000))", options=TWO_RANGES),
        Form(*(f"{{alter}} {verb} PARTITION low" for verb in ("ANALYZE", "CHECK", "OPTIMIZE", "REBUILD", "REPAIR")), options=TWO_RANGES),
        Form("{alter} EXCHANGE PARTITION extra WITH TABLE {x}", options=THREE_RANGES, before=UNPARTITIONED, may_expose=True),
        Form("{alter} CONVERT PARTITION extra TO TABLE {x}", Write("{x}"), options=THREE_RANGES, before=EXTRA_ROWS, may_expose=True),
        Form("{alter} CONVERT TABLE {x} TO PARTITION extra VALUES LESS THAN (2000)", options=TWO_RANGES, before=UNPARTITIONED, may_expose=True),
        Form("{alter} REMOVE PARTITIONING", options=TWO_RANGES),
    ],
    left_out={
        "ADD VECTOR INDEX": "it needs a later release",
        "EXCHANGE PARTITION and CONVERT TABLE … WITH or WITHOUT VALIDATION": "they need a later release",
        "NOWAIT": "it fails at random beside a reader, and otherwise equals WAIT",
        "the options WITH PARSER, CLUSTERING, IETF_QUOTES and TABLESPACE": "they are for plug-ins and engines that the test does not load",
    },
)
