# Copies a database through Kafka into a lake. All keys: man bareplane-pipeline
# `db-capture check --pipeline pipeline.yaml`: whether the database allows it, and what is published
# `dag-render --target systemd pipeline.yaml`: the services that run it all the time
version: 1
name: @name@
databases:
  # A secret is env:NAME or file:PATH, never the secret itself.
  shop: @database@
kafka: {brokers: @brokers@}
# Only Airflow needs this. Services run all the time.
schedule: {every: @every@}

captures:
  - name: database
    from: shop
    # `!` excludes. A table that is created later waits for approval, unless you add `on_new_table: publish`.
    tables: @tables@
    mode: @mode@
    # rules: {customers: {columns: [id, name, card], clean: [{mask: {card: 4}}]}}

sinks:
  # `retain` is how long the earlier versions of a table can be read.
  - {kind: lake, name: copy, capture: database, url: @lake@, roll: {age: 1m}, retain: 7d}
  # - {kind: warehouse, name: warehouse, capture: database, url: "postgres://loader@wh.lan/reports", password: "env:SHOP_WAREHOUSE_PASSWORD"}
