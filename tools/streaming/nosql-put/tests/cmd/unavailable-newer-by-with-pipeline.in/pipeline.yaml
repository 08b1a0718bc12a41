version: 1
name: shop
databases: {A: {url: "sqlite:a.db"}}
kafka: {brokers: ["127.0.0.1:9092"]}
topics: {V: {}}
sources:
  - {name: a-orders, from: A, table: orders, mode: incremental, cursor: [id], to: V}
sinks:
  - {kind: nosql, name: keys, from: [V], store: redis, url: "redis://127.0.0.1:1", table: orders, pk: id}
