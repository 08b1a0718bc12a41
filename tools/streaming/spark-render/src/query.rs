//! Converts a query into the configuration of a Spark job.

use database::{Environment, Url, jdbc};
use pipeline::{Database, Lake, Pipeline, Query, QueryEmit, SecretRef, TopicKind};
use serde_json::{Value, json};

use crate::job::Job;
use crate::libraries::Library;

pub(crate) fn job(document: &Pipeline, query: &Query) -> Result<Job, String> {
    let graph = document.graph();
    let reads_tables = graph.reads_tables(query);
    if reads_tables && let Some(reason) = document.why_results_are_not_replaceable(query) {
        return Err(format!("{} reads a table that changes, but {reason}", query.name));
    }

    let mode = if reads_tables {
        "table"
    } else {
        match query.emit {
            QueryEmit::Update => "update",
            QueryEmit::Final => "append",
        }
    };

    let mut config = json!({
        "pipeline": document.name,
        "name": query.name,
        "from": query.from,
        "lookups": {},
        "sql": query.sql.trim_end().trim_end_matches(';'),
        "mode": mode,
        "definition": pipeline_options::query_fingerprint(document, query),
        "to": query.to,
        "key": document.topics[&query.to].key,
    });

    for (name, time) in query.from.iter().filter_map(|(name, input)| Some((name, input.time.as_ref()?))) {
        config["from"][name]["time"]["watermark"] = time.watermark.ms.into();
    }

    for (name, input) in &query.from {
        let settings = &mut config["from"][name];
        settings["is_foreign"] = graph.producers(&input.topic).is_empty().into();
        let source = graph.table_source(input);
        settings["is_source_table"] = source.is_some().into();
        settings["kind"] = match graph.kind(&input.topic) {
            TopicKind::Changes if !input.reads_change_records() => "changes",
            TopicKind::Results => "results",
            TopicKind::Revisions if input.columns.is_empty() && input.time.is_none() => "results",
            TopicKind::Snapshots if source.is_some() => "snapshots",
            _ if source.is_some() && !document.topics[&input.topic].key.is_empty() => "rows",
            _ => "events",
        }
        .into();

        settings["columns"] = json!(input.columns);
        if input.columns.is_empty()
            && let Some(source) = graph.only_source(&input.topic)
        {
            settings["source"] = json!(source.name);
            settings["edits"] = crate::columns::edits(&source.clean).into();
        }

        // A table's rows count whenever they arrive.
        if settings["kind"] != "events" {
            settings["time"] = Value::Null;
        }
    }

    let mut job = Job::new(document, &query.name, config);
    for (name, lookup) in &query.lookups {
        let settings = match document.lake_of(lookup) {
            Some(lake) => lake_lookup(lake, &lookup.table, &mut job),
            None => database_lookup(
                &document.databases[lookup.database.as_deref().unwrap_or_default()],
                &lookup.table,
                &mut job,
            ),
        };
        job.config["lookups"][name] =
            settings.map_err(|reason| format!("{}.lookups.{name}: {reason}", query.name))?;
    }

    Ok(job)
}

/// Returns the options that the job reads from secrets.
fn secrets(options: &[(&str, &Option<SecretRef>)]) -> Value {
    let given = options.iter().filter_map(|(option, secret)| Some((*option, secret.as_ref()?)));
    given.map(|(option, secret)| (option, secret.to_string())).collect()
}

fn database_lookup(database: &Database, table: &str, job: &mut Job) -> Result<Value, String> {
    if database.url.parse::<SecretRef>().is_ok() {
        return Err("the job needs the database's URL in the document, and only its `password` in a secret"
            .to_owned());
    }

    let parsed = Url::parse(&database.url, &Environment::default())?;
    let (server, url, library, driver, quote) = match &parsed.url {
        Url::Postgres(server) => {
            (server, jdbc::postgres_url(server)?, Library::Postgres, "org.postgresql.Driver", "\"")
        }
        Url::Mysql(server) => {
            // Spark chooses its dialect by the scheme, and has none for `mariadb`.
            let url =
                jdbc::mariadb_url(server)?.replacen("jdbc:mariadb", "jdbc:mysql", 1) + "&permitMysqlScheme";
            (server, url, Library::Mariadb, "org.mariadb.jdbc.Driver", "`")
        }
        Url::Sqlite(_) => return Err("executors cannot read a SQLite file; copy it to a lake".to_owned()),
        other => {
            return Err(format!("the job has no driver for {}; copy the table to a lake", other.system()));
        }
    };

    job.libraries.insert(library);
    let files = &server.tls.files;
    for path in
        files.ca_file.iter().chain(files.identity.iter().flat_map(|(certificate, key)| [certificate, key]))
    {
        job.need_file(&path.to_string_lossy());
    }

    let names: Vec<_> = table
        .splitn(2, '.')
        .map(|name| format!("{quote}{}{quote}", name.replace(quote, &quote.repeat(2))))
        .collect();
    Ok(json!({
        "options": {"url": url, "driver": driver, "user": server.user, "dbtable": names.join("."), "fetchsize": "10000"},
        "secrets": secrets(&[("password", &database.password)]),
    }))
}

fn lake_lookup(lake: &Lake, table: &str, job: &mut Job) -> Result<Value, String> {
    if lake.url.starts_with("env:")
        || lake.catalog.as_ref().is_some_and(|url| url.parse::<SecretRef>().is_ok())
    {
        return Err("the job needs the URLs of the lake and its catalog in the document".to_owned());
    }

    job.libraries.insert(Library::Iceberg);
    if lake.url.starts_with("s3:") {
        job.libraries.insert(Library::S3);
    }

    let mut options = match lake.catalog.as_deref() {
        None => json!({"type": "hadoop", "warehouse": lake.url}),
        Some("glue") => json!({"type": "glue"}),
        Some(url) => json!({"type": "rest", "uri": url}),
    };
    (options["cache-enabled"], options["io-impl"]) =
        ("false".into(), "org.apache.iceberg.hadoop.HadoopFileIO".into());

    let namespace: Vec<_> = lake
        .namespace
        .as_deref()
        .unwrap_or("default")
        .split('.')
        .filter(|_| lake.catalog.is_some())
        .collect();
    Ok(json!({
        "options": options,
        "secrets": secrets(&[("token", &lake.catalog_token), ("credential", &lake.catalog_credential)]),
        "namespace": namespace,
        "table": table,
    }))
}
