# The keys that have no row in the tables, for tests/tests/document_hints.rs.
version: 1
name: rest
databases:
  shop: {url: "postgres://app@db/shop"}
  store: {url: "mysql://app@db/store"}
  other: {url: "jdbc:hsqldb:mem:other", driver: org.hsqldb.jdbc.JDBCDriver, user: app}
kafka:
  brokers: ["kafka:9092"]
  config: {compression.type: lz4}
  login: {user: shop, password: env:PASSWORD, ca_file: ca.crt}
  registry: {url: "https://schemas:8081", user: shop, password: env:PASSWORD}
topics:
  raw: {key: [id], partitioner: murmur2, config: {retention.ms: "1000"}}
  masked: {key: [id]}
  clicks: {format: json}
  stock: {}
  views: {}
  joined: {}
  late: {}
  totals: {}
captures:
  - name: live
    from: shop
    tables: [customers]
    mode: cdc
    slot: live
    publication: live
    prefix: live
    replicas: 1
    on_new_table: publish
    verify: {load_percent: 5, every: 1h}
    rules: {customers: {columns: [id, phone], clean: [{hash: {fields: [phone], key: env:KEY}}]}}
sources:
  - {name: orders, from: shop, table: orders, mode: cdc, slot: orders, accept_gaps: true, accept_schema: true, resnapshot: first, to: raw}
  - {name: stock, from: store, table: stock, mode: cdc, server_id: 7, to: stock}
  - {name: views, from: shop, table: views, mode: incremental, cursor: [id], never_edited: true, never_deleted: true, safe_because: one writer,
     state: kafka, to: views}
transforms:
  - {name: mask, from: raw, clean: [{hash: {fields: [card], key: env:KEY}}], to: masked}
windows:
  - name: pairs
    from: [clicks]
    to: joined
    time: {field: at, watermark: 1m, idle: 5m, late: late, unit: ms}
    window: {tumbling: 1m}
    aggregates: {n: count}
    join: {topic: masked, on: [id], within: 5m}
queries:
  - name: totals
    from: {clicks: {columns: "id bigint, at timestamp", time: {field: at, watermark: 2m}}}
    lookups: {customers: {database: shop, table: customers}, past: {lake: tables, table: customers}}
    sql: SELECT id FROM clicks
    to: totals
    key: [id]
sinks:
  - {kind: lake, name: files, from: [joined], url: "s3://lake/files", roll: {size: 1GiB, age: 1h}, expire_rows: 90d, reject: true}
  - {kind: lake, name: tables, capture: live, url: "s3://lake/tables", format: iceberg, catalog: glue, namespace: shop, retain: 7d}
  - {kind: warehouse, name: copy, capture: live, url: "postgres://app@copy/shop", schema: shop}
  - {kind: warehouse, name: reports, results: [totals], url: "postgres://app@copy/shop"}
  - {kind: warehouse, name: load, from: files, topic: joined, url: "redshift://app@c/shop", table: pairs, on_empty: refill}
  - {kind: nosql, name: cache, from: [joined], store: redis, url: "redis://cache", table: pairs, pk: id, sk: at, newer_by: at}
spark: {version: 4.0.1, offline: true, ui: false, continuous: true, checkpoints: "s3a://lake/checkpoints"}
workloads: {totals: {executors: 2}}
page: {url: "s3://lake/rest.html", charts: [{title: Pairs, sql: SELECT n FROM joined, plot: bar, lake: files}, {title: Models, sql: TABLE best, warehouse: copy}]}
dbt: {project: /srv/dbt, warehouse: copy, schema: marts, image: "registry.lan/dbt:1"}
watch: {lag_max: 100, age_max: 5m, slot_max: 1GiB, freshness: 1h, lost_max: 0}
