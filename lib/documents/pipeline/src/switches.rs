//! The keys whose presence switches a protection on.

use yaml::Protection;

const RULES: &str = "[{drop: [email]}]";

#[rustfmt::skip]
pub(crate) const PROTECTIONS: [Protection; 13] = [
    Protection::new("kafka.login", "{user: app, password: env:KAFKA_PASSWORD}", "it gives the brokers neither a login nor TLS"),
    Protection::new("kafka.security", "file:kafka.conf", "it gives the brokers neither a login nor TLS"),
    Protection::new("topics.*.schema", "row.schema.json", "rows are not validated"),
    Protection::new("sources.*.columns", "[id]", "all columns are published"),
    Protection::new("sources.*.clean", RULES, "rows are published as they are"),
    Protection::new("captures.*.rules", "{customers: {clean: [{drop: [email]}]}}", "all tables are published as they are"),
    Protection::new("captures.*.rules.*.columns", "[id]", "all columns are published"),
    Protection::new("captures.*.rules.*.clean", RULES, "rows are published as they are"),
    Protection::new("**.clean.*.hash.key", "env:HASH_KEY", "a value can be found by hashing guesses"),
    Protection::new("windows.*.dedupe", "{key: [id], within: 1h}", "a repeated row counts twice"),
    Protection::new("watch.lag_max", "10000", "no lag fails the health check"),
    Protection::new("watch.age_max", "10m", "no waiting message fails the health check"),
    Protection::new("watch.freshness", "1h", "it sets no limit for a silent topic"),
];
