# A streaming service: from a database through Kafka into a lake. All keys: man bareplane-pipeline
#
# `kafka-topics plan pipeline.yaml`: the topics that would be created
# `dag-render pipeline.yaml`: the Airflow DAG that runs it
# `dag-render --target systemd pipeline.yaml`: the services that run it all the time
version: 1
name: @name@

databases:
  # A secret is env:NAME or file:PATH, never the secret itself.
  shop: @database@

# With `kafka: {}` the brokers are endpoints.kafka of --platform or $BAREPLANE_PLATFORM.
# Other machines are reached by TLS; for plain brokers, add `config: {security.protocol: plaintext}`.
kafka: {brokers: @brokers@}

topics:
  orders: {partitions: 4, key: [id]}
  orders-by-minute: {}

# A cursor on the key reads each order once, as it was inserted. `mode: cdc` also reads edits and deletes.
sources:
  - name: orders
    from: shop
    table: orders
    mode: incremental
    cursor: [id]
    clean: [{require: [id, amount, created_at]}]
    to: orders

# A window is final once the newest event is `watermark` past its end.
windows:
  - name: minutes
    from: [orders]
    to: orders-by-minute
    time: {field: created_at, watermark: 2m, idle: 10m}
    window: {tumbling: 1m}
    by: [country]
    aggregates: {n: count, revenue: sum(amount)}

# `retain` is how long the earlier versions of a table can be read.
sinks:
  - {kind: lake, name: lake, from: [orders-by-minute], url: @lake@, partition: [dt=day(window_start)], retain: 7d}

schedule: {cron: "*/5 * * * *"}

# The limits for kafka-lag, and for `bareplane status --pipeline`. `freshness: 1h` also reports a silent source.
watch: {lag_max: 10000}
