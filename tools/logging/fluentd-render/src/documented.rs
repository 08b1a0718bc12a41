//! Tests that every rendered option appears in the documentation of Fluentd or Fluent Bit, which either
//! ignore an unknown option or refuse to start.

use yaml::{Node, Value};

use crate::render;
use crate::setup::tests::setup;

/// The documented options of each Fluentd section, by section name and `@type`, with their sources.
const FLUENTD_OPTIONS: [(&str, &str, &str); 15] = [
    // <https://docs.fluentd.org/input/monitor_agent>
    ("source", "monitor_agent", "bind port tag emit_interval include_config include_retry"),
    // <https://docs.fluentd.org/input/tail>
    (
        "source",
        "tail",
        "tag path path_timezone exclude_path follow_inodes refresh_interval limit_recently_modified \
         skip_refresh_on_startup read_from_head encoding from_encoding read_lines_limit \
         read_bytes_limit_per_second max_line_size multiline_flush_interval pos_file \
         pos_file_compaction_interval path_key rotate_wait enable_watch_timer enable_stat_watcher \
         open_on_every_update emit_unmatched_lines ignore_repeated_permission_error",
    ),
    // <https://github.com/fluent/fluent-plugin-parser-cri>
    ("parse", "cri", "merge_cri_fields time_format keep_time_key"),
    // <https://github.com/fluent-plugins-nursery/fluent-plugin-concat>
    (
        "filter",
        "concat",
        "key separator n_lines multiline_start_regexp multiline_end_regexp continuous_line_regexp \
         stream_identity_key flush_interval timeout_label use_first_timestamp partial_key partial_value \
         keep_partial_key use_partial_metadata partial_metadata_format keep_partial_metadata \
         use_partial_cri_logtag partial_cri_logtag_key partial_cri_stream_key buffer_limit_size \
         buffer_overflow_method",
    ),
    // <https://github.com/fabric8io/fluent-plugin-kubernetes_metadata_filter>
    (
        "filter",
        "kubernetes_metadata",
        "kubernetes_url apiVersion ca_file verify_ssl cache_size cache_ttl watch annotation_match",
    ),
    // <https://docs.fluentd.org/filter/grep>
    ("filter", "grep", ""),
    ("exclude", "", "key pattern"),
    // <https://docs.fluentd.org/filter/record_transformer>
    ("filter", "record_transformer", "enable_ruby auto_typecast renew_record keep_keys remove_keys"),
    // <https://github.com/uken/fluent-plugin-elasticsearch/blob/master/README.ElasticsearchGenID.md>
    (
        "filter",
        "elasticsearch_genid",
        "hash_id_key include_tag_in_seed include_time_in_seed use_record_as_seed use_entire_record record_keys \
         separator hash_type",
    ),
    // <https://docs.fluentd.org/output/relabel>
    ("match", "relabel", ""),
    // <https://github.com/uken/fluent-plugin-elasticsearch#configuration>
    (
        "match",
        "elasticsearch",
        "host port hosts user password path scheme ssl_verify ca_file client_cert client_key index_name \
         include_timestamp time_precision time_key suppress_type_name id_key remove_keys write_operation \
         emit_error_for_missing_id request_timeout reload_connections reload_on_failure reload_after \
         resurrect_after reconnect_on_error unrecoverable_error_types verify_es_version_at_startup \
         default_elasticsearch_version log_es_400_reason bulk_message_request_threshold compression_level \
         http_backend prefer_oj_serializer custom_headers api_key",
    ),
    // <https://docs.fluentd.org/output/file>
    ("match", "file", "path append compress recompress path_suffix add_path_suffix symlink_path"),
    // <https://docs.fluentd.org/configuration/buffer-section>, <https://docs.fluentd.org/buffer/file>
    (
        "buffer",
        "file",
        "path timekey timekey_wait timekey_use_utc timekey_zone chunk_limit_size chunk_limit_records \
         total_limit_size queued_chunks_limit_size chunk_full_threshold compress flush_at_shutdown flush_mode \
         flush_interval flush_thread_count flush_thread_interval overflow_action retry_timeout retry_forever \
         retry_max_times retry_secondary_threshold retry_type retry_wait retry_exponential_backoff_base \
         retry_max_interval retry_randomize disable_chunk_backup",
    ),
    // <https://docs.fluentd.org/output/secondary_file>
    ("secondary", "secondary_file", "directory basename append compress"),
    ("label", "", ""),
];

/// Options that all Fluentd plugins accept: <https://docs.fluentd.org/configuration/plugin-common-parameters>
const FLUENTD_COMMON_OPTIONS: [&str; 4] = ["@type", "@id", "@label", "@log_level"];

/// The documented options of each Fluent Bit section or plugin, with their sources.
const FLUENT_BIT_OPTIONS: [(&str, &str); 5] = [
    // <https://docs.fluentbit.io/manual/data-pipeline/filters/lua>
    ("lua", "name match script code call protected_mode time_as_table enable_flb_null"),
    // <https://docs.fluentbit.io/manual/administration/configuring-fluent-bit/yaml/service-section>
    (
        "service",
        "flush grace daemon log_file log_level parsers_file plugins_file streams_file http_server http_listen \
         http_port hot_reload health_check storage.path storage.sync storage.checksum storage.max_chunks_up \
         storage.backlog.mem_limit storage.metrics storage.delete_irrecoverable_chunks storage.inherit \
         storage.keep.rejected storage.rejected.path scheduler.base scheduler.cap",
    ),
    // <https://docs.fluentbit.io/manual/data-pipeline/inputs/tail>
    (
        "tail",
        "name tag alias path exclude_path path_key offset_key buffer_chunk_size buffer_max_size refresh_interval \
         rotate_wait read_from_head read_newly_discovered_files_from_head ignore_older skip_long_lines \
         skip_empty_lines db db.sync db.locking db.journal_mode db.compare_filename mem_buf_limit parser key \
         inotify_watcher tag_regex static_batch_size event_batch_size multiline.parser threaded storage.type \
         storage.pause_on_chunks_overlimit",
    ),
    // <https://docs.fluentbit.io/manual/data-pipeline/filters/kubernetes>
    (
        "kubernetes",
        "name match buffer_size kube_url kube_ca_file kube_token_file kube_tag_prefix merge_log merge_log_key \
         merge_log_trim merge_parser keep_log use_journal regex_parser k8s-logging.parser k8s-logging.exclude \
         labels annotations use_kubelet kubelet_port kubelet_host kube_meta_cache_ttl kube_token_ttl \
         namespace_labels namespace_annotations",
    ),
    // <https://docs.fluentbit.io/manual/data-pipeline/outputs/opensearch>, and of all outputs
    // <https://docs.fluentbit.io/manual/administration/transport-security>
    (
        "opensearch",
        "name match host port path buffer_size compress generate_id id_key http_user http_passwd \
         include_tag_key index logstash_format pipeline replace_dots suppress_type_name tag_key target_index \
         time_key time_key_format time_key_nanos trace_error trace_output type workers write_operation \
         retry_limit storage.total_limit_size tls tls.verify tls.verify_hostname tls.ca_file tls.crt_file tls.key_file",
    ),
];

/// Parses a Fluentd configuration into the name, type and option names of each section.
///
/// <https://docs.fluentd.org/configuration/config-file>
fn parse_sections(text: &str) -> Vec<(String, String, Vec<String>)> {
    let mut open_sections = Vec::<(String, String, Vec<String>)>::new();
    let mut closed_sections = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(name) = line.strip_prefix("</") {
            let section = open_sections.pop().unwrap_or_else(|| panic!("{line} closes nothing"));
            assert_eq!(format!("{}>", section.0), name, "sections must be properly nested");
            closed_sections.push(section);
        } else if let Some(rest) = line.strip_prefix('<') {
            let section_header = rest.strip_suffix('>').unwrap_or_else(|| panic!("{line} is not closed"));
            let name = section_header.split(' ').next().unwrap_or_default();
            open_sections.push((name.to_owned(), String::new(), Vec::new()));
        } else {
            let (option, value) = line.split_once(' ').unwrap_or_else(|| panic!("{line} has no value"));
            let section = open_sections.last_mut().unwrap_or_else(|| panic!("{line} is in no section"));
            if option == "@type" {
                value.clone_into(&mut section.1);
            }
            section.2.push(option.to_owned());
        }
    }

    assert!(open_sections.is_empty(), "{open_sections:?} stay open");
    closed_sections
}

const ARGUMENT_SETS: [&[&str]; 3] = [
    &[],
    &["--secret-name", "es", "--index", "logs-x"],
    &["--url", "https://[fd00::1]:9200/logs", "--secret-name", "es"],
];

#[test]
fn renders_only_documented_fluentd_options() {
    for args in ARGUMENT_SETS {
        let config_text = render::render_config(&setup("fluentd", args)).unwrap().unwrap();
        let sections = parse_sections(&config_text);
        assert!(sections.len() > 10);

        // The keys of a record are field names.
        for (name, kind, options) in sections.into_iter().filter(|section| section.0 != "record") {
            let section = FLUENTD_OPTIONS
                .iter()
                .find(|section| (section.0, section.1) == (name.as_str(), kind.as_str()));
            let (_, _, documented_options) = section.unwrap_or_else(|| panic!("<{name}> of type {kind}"));
            for option in options {
                let is_documented = FLUENTD_COMMON_OPTIONS.contains(&option.as_str())
                    || documented_options.split_whitespace().any(|name| name == option);
                assert!(is_documented, "<{name}> {kind}: {option}");
            }
        }
    }
}

fn entries(node: &Node) -> Vec<(&str, &Node)> {
    match &node.value {
        Value::Map(entries) => entries.iter().map(|entry| (entry.key.as_str(), &entry.node)).collect(),
        other => panic!("{other:?} is not a mapping"),
    }
}

fn child<'a>(node: &'a Node, name: &str) -> &'a Node {
    entries(node).into_iter().find(|(key, _)| *key == name).unwrap_or_else(|| panic!("no {name}")).1
}

#[test]
fn renders_only_documented_fluent_bit_options() {
    for args in ARGUMENT_SETS {
        let config_text = render::render_config(&setup("fluent-bit", args)).unwrap().unwrap();
        let tree = yaml::parse(&config_text).unwrap();
        let assert_documented = |name: &str, node: &Node| {
            let (_, documented_options) =
                FLUENT_BIT_OPTIONS.iter().find(|(section, _)| *section == name).unwrap();
            for (option, _) in entries(node) {
                assert!(
                    documented_options.split_whitespace().any(|documented| documented == option),
                    "{name}: {option}"
                );
            }
        };

        assert_documented("service", child(&tree, "service"));
        for (_, plugins) in entries(child(&tree, "pipeline")) {
            let Value::List(plugins) = &plugins.value else { panic!("{plugins:?} is not a list") };
            for plugin in plugins {
                let Value::Text(name) = &child(plugin, "name").value else { panic!("a plugin has no name") };
                assert_documented(name, plugin);
            }
        }
    }
}
