//! Converts database URLs and Kafka settings into the parameters that NiFi connects with.

use database::{Environment, ParsedUrl, Url, jdbc};
use nifi::Parameter;
use pipeline::{Kafka, Pipeline, SecretRef};

/// A database system that NiFi can read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DatabaseKind {
    Postgres,
    Mysql,
    Sqlite,
    /// Any other, with the driver that the document names.
    Other,
}

/// A database as NiFi connects to it.
pub(crate) struct Connection {
    pub(crate) kind: DatabaseKind,
    pub(crate) driver_class: String,
    /// The values of [`ADDRESS_PARAMETERS`].
    pub(crate) address: [String; 2],
}

impl Connection {
    pub(crate) fn new(pipeline: &Pipeline, name: &str) -> Result<Self, String> {
        let database = &pipeline.databases[name];
        if let Some(driver) = &database.driver {
            let address = [url_text(pipeline, name)?, database.user.clone().unwrap_or_default()];
            return Ok(Self { kind: DatabaseKind::Other, driver_class: driver.clone(), address });
        }

        let url = read_url(pipeline, name)?.url;
        let (kind, driver_class) = match url {
            Url::Postgres(_) => (DatabaseKind::Postgres, "org.postgresql.Driver"),
            Url::Mysql(_) => (DatabaseKind::Mysql, "org.mariadb.jdbc.Driver"),
            _ => (DatabaseKind::Sqlite, "org.sqlite.JDBC"),
        };
        Ok(Self { kind, driver_class: driver_class.to_owned(), address: address_values(&url)? })
    }
}

impl DatabaseKind {
    /// Returns the value for NiFi's `Database Type` property.
    pub(crate) fn nifi_name(self) -> &'static str {
        match self {
            Self::Postgres => "PostgreSQL",
            Self::Mysql => "MySQL",
            Self::Sqlite | Self::Other => "Generic",
        }
    }

    /// Returns an SQL condition: the time in `column` is at least `age_ms` old. As in db-extract, it may be text, or a
    /// number of seconds, milliseconds or microseconds since 1970.
    pub(crate) fn older_than(self, column: &str, age_ms: u64) -> String {
        let text = format!("CAST({column} AS {})", if self == Self::Mysql { "CHAR" } else { "TEXT" });
        // One more second covers columns without fractions.
        let seconds = age_ms.div_ceil(1000) + 1;
        let (now, age) = match self {
            // The driver translates JDBC's escapes. The column must be a timestamp.
            Self::Other => {
                return format!(
                    "{column} <= {{fn TIMESTAMPADD(SQL_TSI_SECOND, -{seconds}, CURRENT_TIMESTAMP)}}"
                );
            }
            Self::Postgres => (
                "EXTRACT(EPOCH FROM now())",
                format!("EXTRACT(EPOCH FROM now() - CAST({text} AS TIMESTAMPTZ))"),
            ),
            Self::Mysql => ("UNIX_TIMESTAMP()", format!("TIMESTAMPDIFF(SECOND, {column}, NOW(6))")),
            Self::Sqlite => {
                ("strftime('%s', 'now')", format!("(julianday('now') - julianday({column})) * 86400"))
            }
        };

        let number = format!("CAST({text} AS DECIMAL(30,6))");
        // The size of a number shows its unit: microseconds, milliseconds or seconds. A text with `-` is a date.
        let unit = format!("CASE WHEN {number} > 1e14 THEN 1e6 WHEN {number} > 1e11 THEN 1e3 ELSE 1 END");
        format!("CASE WHEN {text} LIKE '%-%' THEN {age} ELSE {now} - {number} / {unit} END >= {seconds}")
    }

    pub(crate) fn quote_identifier(self, name: &str) -> Result<String, String> {
        if !pipeline::is_nifi_identifier(name) {
            return Err(format!(
                "{name:?}: NiFi reads tables and columns whose names are letters, digits and `_`"
            ));
        }
        let quote = if self == Self::Mysql { '`' } else { '"' };
        Ok(format!("{quote}{name}{quote}"))
    }
}

/// The name suffixes of a database's parameters: JDBC URL and user name.
pub(crate) const ADDRESS_PARAMETERS: [&str; 2] = ["url", "user"];

/// Returns the values of [`ADDRESS_PARAMETERS`] for a database URL.
fn address_values(url: &Url) -> Result<[String; 2], String> {
    Ok(match url {
        Url::Sqlite(path) => [format!("jdbc:sqlite:{}", path.display()), "nobody".into()],
        Url::Postgres(server) => [jdbc::postgres_url(server)?, server.user.clone()],
        Url::Mysql(server) => [jdbc::mariadb_url(server)?, server.user.clone()],
        _ => {
            return Err(format!(
                "for {}, NiFi needs `driver` and the URL in that driver's form",
                url.system()
            ));
        }
    })
}

/// Parses the URL of a database, after reading it from its secret if it has one. NiFi runs elsewhere, so libpq's
/// variables and files do not apply.
pub(crate) fn read_url(pipeline: &Pipeline, name: &str) -> Result<ParsedUrl, String> {
    Url::parse(&url_text(pipeline, name)?, &Environment::default())
        .map_err(|reason| format!("databases.{name}.url: {reason}"))
}

fn url_text(pipeline: &Pipeline, name: &str) -> Result<String, String> {
    let url = &pipeline.databases[name].url;
    match secret_reference(url) {
        Some(secret) => Ok(cli::read_secret(&secret).map_err(|error| error.to_string())?.trim().to_owned()),
        None => Ok(url.clone()),
    }
}

/// Returns whether a database has a password: its own secret, or in the URL of a secret.
pub(crate) fn has_password(pipeline: &Pipeline, name: &str) -> bool {
    pipeline.databases[name].password.is_some()
        || read_url(pipeline, name).is_ok_and(|parsed| parsed.has_password)
}

/// The security settings of the Java Kafka client that NiFi's connection service supports.
pub(crate) const KAFKA_SECURITY_SETTINGS: [&str; 4] =
    ["security.protocol", "sasl.mechanism", "sasl.username", "sasl.password"];

/// Parses `key=value` lines with librdkafka's setting names into NiFi parameter names and values.
pub(crate) fn parse_kafka_security(text: &str) -> Result<Vec<(String, String)>, String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| {
            let (name, value) = line.split_once('=').ok_or("a line is key=value")?;
            let name = match name.trim() {
                "sasl.mechanisms" => "sasl.mechanism",
                name => name,
            };
            if !KAFKA_SECURITY_SETTINGS.contains(&name) {
                let truncated_name: String = name.chars().take(40).collect();
                return Err(format!(
                    "`{truncated_name}`: a connection of NiFi has {}",
                    KAFKA_SECURITY_SETTINGS.join(", ")
                ));
            }

            let value = if name == "security.protocol" {
                value.trim().to_uppercase()
            } else {
                value.trim().to_owned()
            };
            Ok((format!("kafka.{name}"), value))
        })
        .collect()
}

/// Returns the secret that holds the URL, if `url` is a reference such as `env:NAME`.
pub(crate) fn secret_reference(url: &str) -> Option<SecretRef> {
    url.parse().ok()
}

/// Returns all parameters of a pipeline. Those that come from secrets have no value; `apply` fills them in.
pub(crate) fn parameters(
    pipeline: &Pipeline,
    databases: &[&str],
    drivers: &str,
) -> Result<Vec<Parameter>, String> {
    let parameter = |name: String, value: Option<String>, sensitive, description: String| Parameter {
        name,
        value,
        sensitive,
        description,
    };
    let mut parameters =
        vec![parameter("drivers".into(), Some(drivers.into()), false, "Folder of the JDBC drivers".into())];

    for &name in databases {
        let database = &pipeline.databases[name];
        if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._- ".contains(&byte)) {
            return Err(format!(
                "databases.{name}: a parameter of NiFi has letters, digits, `.`, `_`, `-` and blanks"
            ));
        }

        let warnings =
            if database.driver.is_some() { Vec::new() } else { read_url(pipeline, name)?.warnings };
        for warning in &warnings {
            cli::warn_with_hint(format!("databases.{name}.url: {}", warning.message), &warning.hint);
        }

        let url_secret = secret_reference(&database.url);
        if url_secret.is_some() && database.driver.is_some() {
            return Err(format!(
                "databases.{name}.url: NiFi shows it to its users; write it in the document, and its secret in `password`"
            ));
        }

        let address =
            if url_secret.is_some() { None } else { Some(Connection::new(pipeline, name)?.address) };
        for (index, suffix) in ADDRESS_PARAMETERS.into_iter().enumerate() {
            let value = address.as_ref().map(|address| address[index].clone());
            parameters.push(parameter(
                format!("{name}.{suffix}"),
                value,
                false,
                format!("Database {name}: {suffix}"),
            ));
        }

        if has_password(pipeline, name) {
            parameters.push(parameter(
                format!("{name}.password"),
                None,
                true,
                format!("Database {name}: password"),
            ));
        }
    }

    if let Some(kafka @ Kafka { brokers, .. }) = &pipeline.kafka {
        parameters.push(parameter(
            "kafka.brokers".into(),
            Some(brokers.join(",")),
            false,
            "Kafka: the brokers".into(),
        ));
        if kafka.has_login() {
            parameters.extend(KAFKA_SECURITY_SETTINGS.map(|name| {
                parameter(format!("kafka.{name}"), None, name == "sasl.password", format!("Kafka: {name}"))
            }));
        }
    }

    Ok(parameters)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jdbc_urls_keep_the_tls_settings() {
        let jdbc = |url: &str| address_values(&url.parse().unwrap()).unwrap()[0].clone();
        assert_eq!(
            jdbc("postgres://app@127.0.0.1:5432/shop"),
            "jdbc:postgresql://127.0.0.1:5432/shop?sslmode=disable"
        );
        assert_eq!(
            jdbc("postgres://app@db/shop%26x?sslrootcert=/ca.crt"),
            "jdbc:postgresql://db:5432/shop%26x?sslmode=verify-full&sslrootcert=/ca.crt"
        );

        assert_eq!(jdbc("mysql://app@db/shop"), "jdbc:mariadb://db:3306/shop?sslMode=verify-full");
        assert_eq!(
            jdbc(
                "postgresql://app@a,[::1]:6432/shop?sslmode=require&channel_binding=require&target_session_attrs=standby&connect_timeout=3&options=-c%20a%3Db"
            ),
            "jdbc:postgresql://a:5432,[::1]:6432/shop?sslmode=require&channelBinding=require&targetServerType=secondary&connectTimeout=3&options=-c%20a%3Db"
        );
        assert_eq!(
            jdbc("jdbc:mysql://a,b/shop?user=app&sslMode=REQUIRED&connectTimeout=2000"),
            "jdbc:mariadb:sequential://a:3306,b:3306/shop?sslMode=trust&connectTimeout=2000"
        );

        for url in [
            "postgres://app@localhost/shop?host=/run/pg",
            "postgres://app@db/shop?hostaddr=10.0.0.1",
            "mysql://app@db/shop?ssl-cert=c",
        ] {
            assert!(address_values(&url.parse().unwrap()).is_err(), "{url}");
        }
    }

    #[test]
    fn parses_kafka_security_and_omits_values_from_errors() {
        let security_parameters = parse_kafka_security(
            "# ours\nsecurity.protocol=sasl_ssl\nsasl.mechanisms = PLAIN\n\nsasl.password=a=b",
        )
        .unwrap();
        assert_eq!(security_parameters[0], ("kafka.security.protocol".into(), "SASL_SSL".into()));
        assert_eq!(security_parameters[2], ("kafka.sasl.password".into(), "a=b".into()));
        assert!(!parse_kafka_security("ssl.key.password=topsecret").unwrap_err().contains("topsecret"));
    }

    #[test]
    fn quotes_valid_identifiers_and_rejects_others() {
        assert_eq!(DatabaseKind::Postgres.quote_identifier("Größe_2").unwrap(), "\"Größe_2\"");
        assert_eq!(DatabaseKind::Mysql.quote_identifier("order").unwrap(), "`order`");
        for invalid in ["", "2a", "a b", "a-b", "a\"; DROP TABLE b; --", "${a}", "#{a}"] {
            assert!(DatabaseKind::Postgres.quote_identifier(invalid).is_err(), "{invalid}");
        }
    }
}
