version: 1
name: shop
databases: {A: {url: "postgres://app@db/shop"}}
kafka: {brokers: ["b1:9092"]}
topics: {V: {key: [a, b]}, W: {}}
sources:
  - {name: changes, from: A, table: orders, mode: cdc, slot: s, publication: p, to: W}
  - {name: odd, from: A, table: "a${b}", to: W}
  - {name: orders, from: A, table: orders, mode: incremental, cursor: [updated_at, id], to: V}
