version: 1
name: shop
databases: {A: {url: "sqlite:a.db"}}
kafka: {brokers: ["127.0.0.1:9092"]}
topics: {V: {}}
sources:
  - {name: a-orders, from: A, table: orders, mode: incremental, cursor: [id], to: V}
sinks:
  - {kind: lake, name: lake, from: [V], url: "env:LAKE"}
  - {kind: warehouse, name: orders, from: lake, url: "redshift-serverless://wg/shop", table: orders}
