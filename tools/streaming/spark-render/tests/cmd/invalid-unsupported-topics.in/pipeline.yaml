version: 1
name: shop
databases: {A: {url: "sqlite:a.db"}}
kafka: {brokers: ["b1:9092"], registry: {url: "https://registry.lan:8081"}}
topics: {V: {format: avro}, P: {partitioner: crc32}}
sources: [{name: a, from: A, table: t, mode: incremental, cursor: [id], to: V}]
windows:
  - {name: m, engine: spark, from: [V], to: P, time: {field: ts, watermark: 1m}, window: {tumbling: 1m}, aggregates: {n: count}}
