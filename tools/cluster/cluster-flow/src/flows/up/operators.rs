//! Keeps the operators of the catalog from doing more, or less, than the plan shows.

use platform::{Addon, KeyChange, plain_key};

use super::Up;
use crate::flows::api::{self, Kafka, StorageClass};
use crate::outcome::Outcome;
use crate::remote::Remote;
use crate::run::Run;

/// A release of Strimzi, and the Kafka that it installs by default.
const DEFAULT_KAFKA: (&str, &str) = ("1.2.0", "4.3.1");

/// Whether the API answers that there is no Kafka, or no such kind.
fn lacks_kafka(run: &mut Run, namespace: &str) -> Outcome<bool> {
    if !run.is_running() {
        return Ok(false);
    }
    for [kind, name] in [["crd", "kafkas.kafka.strimzi.io"], ["kafka", "main"]] {
        let query = Remote::kubectl(&["-n", namespace, "get", "--ignore-not-found", kind, name]);
        if run.try_output(&run.seed(), &query)?.is_some_and(|output| output.trim().is_empty()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Gives a Kafka without a version the one that it runs. Strimzi would upgrade it with each of its own releases.
pub(super) fn pin_kafka(run: &mut Run, up: &Up, addons: &mut [Addon]) -> Outcome {
    let has_default_operator = addons
        .iter()
        .any(|addon| addon.name == "strimzi" && addon.version.as_deref() == Some(DEFAULT_KAFKA.0));
    let is_unpinned =
        |addon: &&mut Addon| addon.is_built_in && addon.name == "kafka" && addon.version.is_none();
    let Some(addon) = addons.iter_mut().find(is_unpinned).filter(|addon| !addon.remove) else {
        return Ok(());
    };

    let namespace = addon.namespace.as_deref().unwrap_or("default");
    let running = if up.comparison.is_some() && run.is_running() {
        api::get::<Kafka>(run, namespace, "kafka", "main")?
    } else {
        None
    };
    let Some(kafka) = running else {
        // A Kafka that was installed may only be out of sight, while the API is away.
        let is_new =
            up.applied.platform.as_ref().is_none_or(|former| former.built_in_addon("kafka").is_none());
        if has_default_operator && (is_new || lacks_kafka(run, namespace)?) {
            addon.version = Some(DEFAULT_KAFKA.1.to_owned());
        }
        return Ok(());
    };

    let is_pinned = kafka.spec.kafka.version.is_some();
    addon.version = kafka.spec.kafka.version.or(kafka.status.kafka_version);

    let changes_operator =
        up.applied.changes.iter().any(|change| change.item_of("addons") == Some("strimzi"));
    if !is_pinned && changes_operator {
        let why = "Kafka has no version yet, so another release of its operator would upgrade the brokers";
        let fix = "first apply the document without the change of strimzi";
        run.add_danger("addons.kafka.version", run.finding(&run.cluster(), "kafka-version", why, fix));
    }
    Ok(())
}

/// Refuses a larger `storage` whose class cannot grow a volume. The operators would only warn, and stay ready.
pub(super) fn check_growth(run: &mut Run, changes: &[KeyChange]) -> Outcome {
    let grown = changes.iter().filter(|change| change.key.ends_with(".storage"));
    for change in grown.filter(|change| change.class != records::ChangeClass::Impossible) {
        let addon = change.item_of("addons").and_then(|name| run.platform().built_in_addon(name));
        let name = addon.and_then(|addon| addon.values.get("storage_class")).cloned();
        let Some(classes) = api::list::<StorageClass>(run, "storageclasses")? else { continue };

        let class = match &name {
            Some(name) => classes.iter().find(|class| *name == class.metadata.name),
            None => classes.iter().find(|class| class.is_default()),
        };
        if class.is_none_or(|class| !class.allow_volume_expansion) {
            let why = format!("{} would have no effect: its storage class cannot grow a volume", change.key);
            let fix = "restore the former size, or set allowVolumeExpansion if the class supports it";
            run.add_danger(&plain_key(&change.key), run.finding(&run.cluster(), "no-effect", why, fix));
        }
    }

    Ok(())
}
