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
kafka: {brokers: @brokers@}

# murmur2 puts a key into the same partition as Java's clients do.
topics:
  orders: {partitions: 4, key: [id], partitioner: murmur2}
  orders-by-minute: {}

# Each source copies new and changed rows of one table, in the order of its cursor.
sources:
  - name: orders
    from: shop
    table: orders
    mode: incremental
    cursor: [updated_at, id]
    # The position is committed together with the rows, so the step needs no volume.
    state: kafka
    # Read this far back again, for transactions that commit late.
    overlap: 5s
    clean: [{require: [id, amount, updated_at]}]
    to: orders

# A window is final once the newest event is `watermark` past its end.
windows:
  - name: minutes
    from: [orders]
    to: orders-by-minute
    time: {field: updated_at, watermark: 2m, idle: 10m}
    window: {tumbling: 1m}
    by: [country]
    aggregates: {n: count, revenue: sum(amount)}

sinks:
  - {kind: lake, name: lake, from: [orders-by-minute], url: @lake@, partition: [topic, dt=day(window_start)]}

schedule: {cron: "*/5 * * * *"}

# The limits for kafka-lag, and for `bareplane status --pipeline`. `freshness: 1h` also reports a silent source.
watch: {lag_max: 10000, lost_max: 0}
