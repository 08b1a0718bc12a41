//! Databases and brokers as NiFi reaches them: parameters, and who fills them in.

use database::{Server, Tls, Url};
use http_client::percent_encode;
use nifi::Parameter;
use pipeline::{Kafka, Pipeline, SecretRef};

/// What kind of database it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Maker {
    Postgres,
    Mysql,
    Sqlite,
}

impl Maker {
    /// By how its URL begins; `None` if only the machine it is read on knows.
    pub(crate) fn of(url: &str) -> Option<Self> {
        match url.split_once(':')?.0 {
            "postgres" | "postgresql" => Some(Self::Postgres),
            "mysql" | "mariadb" => Some(Self::Mysql),
            "sqlite" => Some(Self::Sqlite),
            _ => None,
        }
    }

    /// The class of its driver.
    pub(crate) fn driver(self) -> &'static str {
        match self {
            Self::Postgres => "org.postgresql.Driver",
            Self::Mysql => "org.mariadb.jdbc.Driver",
            Self::Sqlite => "org.sqlite.JDBC",
        }
    }

    /// What NiFi calls it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Postgres => "PostgreSQL",
            Self::Mysql => "MySQL",
            Self::Sqlite => "Generic",
        }
    }

    /// A name in its SQL, exactly this one. NiFi makes an Avro schema of a table and its columns,
    /// whose names have letters, digits and `_` (Avro specification, Names).
    pub(crate) fn quoted(self, name: &str) -> Result<String, String> {
        let letter = |c: char| c.is_alphabetic() || c == '_';
        if !name.starts_with(letter) || !name.chars().all(|c| letter(c) || c.is_numeric()) {
            return Err(format!(
                "{name:?}: NiFi reads tables and columns whose names are letters, digits and `_`"
            ));
        }
        let sign = if self == Self::Mysql { '`' } else { '"' };
        Ok(format!("{sign}{name}{sign}"))
    }
}

/// What a database's address is to NiFi: how connections go there, as whom, and who has the log.
pub(crate) const ADDRESS: [&str; 3] = ["url", "user", "nodes"];

/// The values of these three.
pub(crate) fn address(url: &str) -> Result<[String; 3], String> {
    Ok(match url.parse()? {
        Url::Sqlite(path) => [format!("jdbc:sqlite:{}", path.display()), "nobody".into(), "none".into()],
        Url::Postgres(server) => [jdbc("postgresql", &server)?, server.user, "none".into()],
        Url::Mysql(server) => {
            let nodes = format!("{}:{}", server.host, server.port);
            [jdbc("mariadb", &server)?, server.user, nodes]
        }
    })
}

fn jdbc(maker: &str, server: &Server) -> Result<String, String> {
    if server.host.starts_with('/') {
        return Err("a JDBC driver cannot use a socket: give host and port".into());
    }
    let host = if server.host.contains(':') { format!("[{}]", server.host) } else { server.host.clone() };
    let (port, database) = (server.port, percent_encode(&server.database, "/"));
    let tls = match (&server.tls, maker) {
        (Tls::Disable, "postgresql") => "sslmode=disable".to_owned(),
        (Tls::Disable, _) => "sslMode=disable".to_owned(),
        (Tls::Verify(None), "postgresql") => {
            "sslmode=verify-full&sslfactory=org.postgresql.ssl.DefaultJavaSSLFactory".to_owned()
        }
        (Tls::Verify(None), _) => "sslMode=verify-full".to_owned(),
        (Tls::Verify(Some(file)), "postgresql") => {
            format!("sslmode=verify-full&sslrootcert={}", percent_encode(&file.to_string_lossy(), "/"))
        }
        (Tls::Verify(Some(file)), _) => {
            format!("sslMode=verify-full&serverSslCert={}", percent_encode(&file.to_string_lossy(), "/"))
        }
    };
    Ok(format!("jdbc:{maker}://{host}:{port}/{database}?{tls}"))
}

/// The secret settings of the Java client a connection of NiFi has.
pub(crate) const SETTINGS: [&str; 4] =
    ["security.protocol", "sasl.mechanism", "sasl.username", "sasl.password"];

/// The parameters in the client's secret settings, lines of `key=value` by librdkafka's names.
pub(crate) fn settings(text: &str) -> Result<Vec<(String, String)>, String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| {
            let (name, value) = line.split_once('=').ok_or("a line is key=value")?;
            let name = match name.trim() {
                "sasl.mechanisms" => "sasl.mechanism",
                name => name,
            };
            if !SETTINGS.contains(&name) {
                let shown: String = name.chars().take(40).collect();
                return Err(format!("`{shown}`: a connection of NiFi has {}", SETTINGS.join(", ")));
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

/// Whether a URL says where the URL is found.
pub(crate) fn elsewhere(url: &str) -> Option<SecretRef> {
    url.parse().ok()
}

/// All parameters of a pipeline. What only the machine knows that applies them has no value.
pub(crate) fn parameters(
    pipeline: &Pipeline,
    databases: &[&str],
    drivers: &str,
) -> Result<Vec<Parameter>, String> {
    let one = |name: String, value: Option<String>, sensitive, description: String| Parameter {
        name,
        value,
        sensitive,
        description,
    };
    let mut all =
        vec![one("drivers".into(), Some(drivers.into()), false, "Folder of the JDBC drivers".into())];
    for &name in databases {
        let database = &pipeline.databases[name];
        if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._- ".contains(&byte)) {
            return Err(format!(
                "databases.{name}: a parameter of NiFi has letters, digits, `.`, `_`, `-` and blanks"
            ));
        }
        let found = elsewhere(&database.url);
        let known = if found.is_some() { None } else { Some(address(&database.url)?) };
        for (at, what) in ADDRESS.into_iter().enumerate() {
            let value = known.as_ref().map(|known| known[at].clone());
            all.push(one(format!("{name}.{what}"), value, false, format!("Database {name}: {what}")));
        }
        if database.password.is_some() {
            all.push(one(format!("{name}.password"), None, true, format!("Database {name}: password")));
        }
    }
    if let Some(Kafka { brokers, security, .. }) = &pipeline.kafka {
        all.push(one("kafka.brokers".into(), Some(brokers.join(",")), false, "Kafka: the brokers".into()));
        if security.is_some() {
            all.extend(SETTINGS.map(|name| {
                one(format!("kafka.{name}"), None, name == "sasl.password", format!("Kafka: {name}"))
            }));
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_verified_as_ours_are() {
        let jdbc = |url| address(url).unwrap()[0].clone();
        assert_eq!(
            jdbc("postgres://app@127.0.0.1:5432/shop"),
            "jdbc:postgresql://127.0.0.1:5432/shop?sslmode=disable"
        );
        assert_eq!(
            jdbc("postgres://app@db/shop%26x?sslrootcert=/ca.crt"),
            "jdbc:postgresql://db:5432/shop%26x?sslmode=verify-full&sslrootcert=/ca.crt"
        );
        assert_eq!(jdbc("mysql://app@db/shop"), "jdbc:mariadb://db:3306/shop?sslMode=verify-full");
        assert!(address("postgres://app@localhost/shop?host=/run/pg").is_err());
    }

    #[test]
    fn settings_are_those_a_connection_has_and_no_message_repeats_a_value() {
        let found =
            settings("# ours\nsecurity.protocol=sasl_ssl\nsasl.mechanisms = PLAIN\n\nsasl.password=a=b")
                .unwrap();
        assert_eq!(found[0], ("kafka.security.protocol".into(), "SASL_SSL".into()));
        assert_eq!(found[2], ("kafka.sasl.password".into(), "a=b".into()));
        assert!(!settings("ssl.key.password=topsecret").unwrap_err().contains("topsecret"));
    }

    #[test]
    fn a_name_is_quoted_or_refused() {
        assert_eq!(Maker::Postgres.quoted("Größe_2").unwrap(), "\"Größe_2\"");
        assert_eq!(Maker::Mysql.quoted("order").unwrap(), "`order`");
        for bad in ["", "2a", "a b", "a-b", "a\"; DROP TABLE b; --", "${a}", "#{a}"] {
            assert!(Maker::Postgres.quoted(bad).is_err(), "{bad}");
        }
    }
}
