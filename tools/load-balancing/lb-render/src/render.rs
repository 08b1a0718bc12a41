//! Renders a balancer's files from templates.

use minijinja::syntax::SyntaxConfig;
use minijinja::{Environment, Error, UndefinedBehavior};
use records::FileRecord;

use crate::setup::BalancerSetup;

/// The files that `--file` can print.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum FileKind {
    /// haproxy.cfg
    Haproxy,
    /// keepalived.conf
    Keepalived,
    /// The sysctl file
    Sysctl,
}

/// A template's source, its name in messages, and its output path relative to /etc.
struct Template {
    source: &'static str,
    name: &'static str,
    path: &'static str,
}

/// Pairs a template file with the path its output has below /etc.
macro_rules! template {
    ($name:literal, $path:literal) => {
        Template { source: include_str!(concat!("../templates/", $name)), name: $name, path: $path }
    };
}

const HAPROXY_TEMPLATE: Template = template!("haproxy.cfg", "haproxy/haproxy.cfg");
const KEEPALIVED_TEMPLATE: Template = template!("keepalived.conf", "keepalived/keepalived.conf");
const SYSCTL_TEMPLATE: Template = template!("sysctl.conf", "sysctl.d/60-bareplane-lb.conf");
const VIPCHECK_TEMPLATE: Template =
    template!("vipcheck.service", "systemd/system/bareplane-vipcheck.service");
const NOTIFY_TEMPLATE: Template = template!("notify.service", "systemd/system/bareplane-notify.service");
const LISTENERS_TEMPLATE: Template =
    template!("listeners.service", "systemd/system/bareplane-listeners.service");
const SERVICE_TEMPLATES: [Template; 2] = [
    template!("haproxy.service.conf", "systemd/system/haproxy.service.d/50-bareplane.conf"),
    template!("keepalived.service.conf", "systemd/system/keepalived.service.d/50-bareplane.conf"),
];
const POD_TEMPLATES: [Template; 2] = [
    template!("haproxy.pod.yaml", "kubernetes/manifests/haproxy.yaml"),
    template!("keepalived.pod.yaml", "kubernetes/manifests/keepalived.yaml"),
];

/// Renders templates. An undefined variable is an error.
pub(crate) struct Renderer(Environment<'static>);

impl Renderer {
    pub(crate) fn new() -> Result<Self, Error> {
        let mut environment = Environment::new();
        environment.set_undefined_behavior(UndefinedBehavior::Strict);
        environment.set_syntax(
            SyntaxConfig::builder()
                .trim_blocks(true)
                .lstrip_blocks(true)
                .keep_trailing_newline(true)
                .build()?,
        );

        // Disable HTML escaping, whatever the template's extension.
        environment.set_auto_escape_callback(|_| minijinja::AutoEscape::None);
        environment.set_formatter(|out, state, value| {
            if !state.name().contains(".service") {
                return minijinja::escape_formatter(out, state, value);
            }
            // Escape the characters that systemd interprets (systemd.service(5), COMMAND LINES).
            let escaped_value = value.to_string().replace('\\', r"\\").replace('%', "%%").replace('$', "$$");
            Ok(out.write_str(&escaped_value)?)
        });

        let templates =
            [HAPROXY_TEMPLATE, KEEPALIVED_TEMPLATE, SYSCTL_TEMPLATE, VIPCHECK_TEMPLATE, NOTIFY_TEMPLATE]
                .into_iter()
                .chain([LISTENERS_TEMPLATE])
                .chain(SERVICE_TEMPLATES)
                .chain(POD_TEMPLATES);
        for template in templates {
            environment.add_template(template.name, template.source)?;
        }
        Ok(Self(environment))
    }

    pub(crate) fn render_file(&self, setup: &BalancerSetup, kind: FileKind) -> Result<FileRecord, Error> {
        let template = match kind {
            FileKind::Haproxy => &HAPROXY_TEMPLATE,
            FileKind::Keepalived => &KEEPALIVED_TEMPLATE,
            FileKind::Sysctl => &SYSCTL_TEMPLATE,
        };
        self.render(setup, template)
    }

    pub(crate) fn render_all(&self, setup: &BalancerSetup) -> Result<Vec<FileRecord>, Error> {
        let launchers = if setup.static_pod { &POD_TEMPLATES } else { &SERVICE_TEMPLATES };
        let watcher = if setup.watch { Some(&VIPCHECK_TEMPLATE) } else { None };

        // This unit drops the ICMP errors on which haproxy 2.6.12 polls in a busy loop. A static pod does not need
        // it, because the images of haproxy have upstream's fix.
        let icmp_filter =
            if !setup.static_pod && !setup.listeners.is_empty() { Some(&LISTENERS_TEMPLATE) } else { None };
        let templates = [&HAPROXY_TEMPLATE, &KEEPALIVED_TEMPLATE, &SYSCTL_TEMPLATE]
            .into_iter()
            .chain(watcher)
            .chain(icmp_filter)
            .chain([&NOTIFY_TEMPLATE])
            .chain(launchers);
        templates.map(|template| self.render(setup, template)).collect()
    }

    fn render(&self, setup: &BalancerSetup, template: &Template) -> Result<FileRecord, Error> {
        let content = self.0.get_template(template.name)?.render(minijinja::value::Serde(setup))?;
        Ok(FileRecord {
            node: Some(setup.node.clone()),
            path: format!("{}/{}", setup.paths.etc, template.path),
            mode: "0644".into(),
            sha256: files::sha256_hex(content.as_bytes()),
            content,
        })
    }
}

#[cfg(test)]
mod tests {
    use failover::lint::{SourceFile, lint_files};

    use super::*;
    use crate::setup::parse_options;

    const EXAMPLE_PLATFORM: &str = include_str!("../../../../tests/fixtures/examples/platform.yaml");

    fn edited_example(changes: &[(&str, &str)]) -> String {
        changes.iter().fold(EXAMPLE_PLATFORM.to_owned(), |text, (from, to)| {
            assert!(text.contains(from), "{from}");
            text.replace(from, to)
        })
    }

    fn render_files(document: &str, args: &[&str]) -> Vec<FileRecord> {
        let platform = platform::parse(document).unwrap();
        let renderer = Renderer::new().unwrap();
        let setups = platform
            .balancers()
            .map(|host| BalancerSetup::new(&platform, &host.name, &parse_options(args)).unwrap());
        setups.flat_map(|setup| renderer.render_all(&setup).unwrap()).collect()
    }

    fn content<'a>(files: &'a [FileRecord], path: &str) -> &'a str {
        &files.iter().find(|file| file.path.ends_with(path)).unwrap().content
    }

    const DUAL_STACK: [(&str, &str); 5] = [
        ("node_cidrs: [10.77.0.0/24]", "node_cidrs: [10.77.0.0/24, \"fd77::/64\"]"),
        ("vips: [10.77.0.100]", "vips: [10.77.0.100, \"fd77::100\"]"),
        ("ip: 10.77.0.11}", "ip: 10.77.0.11, ip6: \"fd77::11\"}"),
        ("ip: 10.77.0.12}", "ip: 10.77.0.12, ip6: \"fd77::12\"}"),
        ("advert_ms: 100", "advert_ms: 50"),
    ];
    const SCRIPT_MODE: (&str, &str) =
        ("  advert_ms: 100", "  check: {mode: script, interval_ms: 1000}\n  preempt: true\n  advert_ms: 100");

    const LISTENERS: (&str, &str) = (
        "load_balancing:\n",
        "load_balancing:\n  listeners:\n    - {name: apiservers, port: 80, node_port: 30080}\n    \
         - {name: https, port: 443, node_port: 30443, proxy_protocol: true, health_check_node_port: 32000}\n",
    );

    /// Returns the statements of a section of lb1's haproxy.cfg.
    fn section(document: &str, header: &str) -> Vec<String> {
        let files = render_files(document, &[]);
        let lines = content(&files, "haproxy.cfg").lines().skip_while(|line| *line != header).skip(1);
        lines.take_while(|line| !line.is_empty()).map(|line| line.trim().to_owned()).collect()
    }

    fn has_line(section: &[String], text: &str) -> bool {
        section.iter().any(|line| line.contains(text))
    }

    #[test]
    fn listeners_leave_the_api_and_the_other_files_alone() {
        let document = edited_example(&[LISTENERS]);
        for header in ["defaults", "frontend apiserver", "backend apiservers"] {
            assert_eq!(section(&document, header), section(EXAMPLE_PLATFORM, header));
        }

        let other_files = |document: &str| {
            let mut files = render_files(document, &[]);
            files.retain(|file| {
                !["/haproxy", "vipcheck.service", "listeners.service"]
                    .iter()
                    .any(|name| file.path.contains(name))
            });
            files
        };
        assert_eq!(other_files(&document), other_files(EXAMPLE_PLATFORM));
    }

    #[test]
    fn the_icmp_filter_has_the_ports_that_haproxy_connects_to() {
        let files = render_files(&edited_example(&[LISTENERS]), &[]);
        assert!(content(&files, "listeners.service").contains(" { 30080, 30443, 32000 } drop"));
        assert!(
            content(&files, "haproxy.service.d/50-bareplane.conf").contains("Wants=bareplane-listeners.")
        );
        assert!(!render_files(EXAMPLE_PLATFORM, &[]).iter().any(|file| file.content.contains("-listeners")));
    }

    #[test]
    fn each_listener_has_only_its_own_options() {
        let document = edited_example(&[LISTENERS]);
        let plain = section(&document, "backend workers-apiservers");
        let proxied = section(&document, "backend workers-https");
        for option in ["send-proxy-v2", "port 32000", "httpchk"] {
            assert!(has_line(&proxied, option) && !has_line(&plain, option), "{option}");
        }
    }

    #[test]
    fn a_listener_binds_every_virtual_address() {
        let document = edited_example(&[&DUAL_STACK[..], &[LISTENERS]].concat());
        let frontend = section(&document, "frontend listener-https");
        assert!(has_line(&frontend, "bind 10.77.0.100:443 transparent"), "{frontend:?}");
        assert!(has_line(&frontend, "bind [fd77::100]:443 transparent"), "{frontend:?}");
    }

    #[test]
    fn an_ipv6_cluster_is_reached_over_ipv6_even_if_its_hosts_have_ipv4() {
        let document = "version: 1\ncluster: {name: six, kubernetes: \"1.34.3\"}\n\
            network: {node_cidrs: [10.1.0.0/24, \"fd01::/64\"], pod_cidr6: \"fd02::/56\", service_cidr6: \"fd03::/112\", vips: [\"fd01::100\"]}\n\
            load_balancing: {vrid: 9, listeners: [{name: web, port: 80, node_port: 30080}]}\nhosts:\n\
            - {name: a, roles: [lb, worker], ip: 10.1.0.1, ip6: \"fd01::1\", interface: eth0}\n\
            - {name: b, roles: [lb], ip: 10.1.0.2, ip6: \"fd01::2\", interface: eth0}\n\
            - {name: c, roles: [control-plane], ip: 10.1.0.3, ip6: \"fd01::3\"}\n";
        let mut servers = section(document, "backend workers-web");
        servers.retain(|line| line.starts_with("server "));
        assert_eq!(servers, ["server a [fd01::1]:30080"]);
    }

    #[test]
    fn a_thousand_workers_are_checked_less_often() {
        let workers: String = (0..1000)
            .map(|n| {
                format!("  - {{name: many{n}, roles: [worker], ip: 10.80.{}.{}}}\n", n / 250, n % 250 + 1)
            })
            .collect();
        let document = edited_example(&[
            LISTENERS,
            ("node_cidrs: [10.77.0.0/24]", "node_cidrs: [10.77.0.0/24, 10.80.0.0/16]"),
            ("10.244.0.0/16", "10.128.0.0/12"),
            ("  - {name: cp1", &format!("{workers}  - {{name: cp1")),
        ]);
        let backend = section(&document, "backend workers-https");
        assert!(has_line(&backend, "server many999 10.80.3.250:30443"));
        assert!(has_line(&backend, "check inter 6s"), "just over 1,000 checks at 200 a second");
    }

    #[test]
    fn rendered_files_pass_lint() {
        let third_balancer =
            [("  - {name: cp1", "  - {name: lb3, roles: [lb], ip: 10.77.0.13}\n  - {name: cp1")];
        for document in [
            edited_example(&[]),
            edited_example(&DUAL_STACK),
            edited_example(&[SCRIPT_MODE]),
            edited_example(&third_balancer),
            edited_example(&[LISTENERS]),
        ] {
            let files: Vec<_> = render_files(&document, &[])
                .into_iter()
                .filter(|file| file.path.ends_with("haproxy.cfg") || file.path.ends_with("keepalived.conf"))
                .map(|file| {
                    SourceFile::new(&format!("{}{}", file.node.unwrap_or_default(), file.path), &file.content)
                })
                .collect();
            assert_eq!(lint_files("lb-render", &files).unwrap(), []);
        }
    }

    #[test]
    fn lint_of_rendered_files_predicts_the_same_as_the_document() {
        for document in [edited_example(&[]), edited_example(&DUAL_STACK), edited_example(&[LISTENERS])] {
            let platform = platform::parse(&document).unwrap();
            let setups: Vec<_> = platform
                .balancers()
                .map(|host| BalancerSetup::new(&platform, &host.name, &parse_options(&[])).unwrap())
                .collect();
            let from_document = crate::advice::worst_case_timing(&setups).predictions();
            let file_names = ["haproxy.cfg", "keepalived.conf", "vipcheck.service"];
            let files: Vec<_> = render_files(&document, &[])
                .into_iter()
                .filter(|file| file_names.iter().any(|name| file.path.ends_with(name)))
                .map(|file| {
                    SourceFile::new(&format!("{}{}", file.node.unwrap_or_default(), file.path), &file.content)
                })
                .collect();

            let from_lint = failover::lint::predict(&files).unwrap();
            for case in
                ["haproxy-killed", "haproxy-hung", "keepalived-stopped", "carrier", "failback", "api-killed"]
            {
                let range_ms = |predictions: &[cluster_records::Prediction]| {
                    predictions
                        .iter()
                        .find(|prediction| prediction.case == case)
                        .map(|prediction| (prediction.min_ms, prediction.max_ms))
                };
                assert_eq!(range_ms(&from_lint), range_ms(&from_document), "{case}");
            }
        }
    }

    #[test]
    fn lint_knows_whether_listeners_outlast_the_api() {
        for document in [edited_example(&[LISTENERS]), edited_example(&[LISTENERS, SCRIPT_MODE])] {
            for (option, warnings, outage_ms) in [("--fallback-url", 0, Some(0)), ("--other", 2, None)] {
                let mut files = render_files(&document, &[]);
                files.retain(|file| {
                    ["haproxy.cfg", "keepalived.conf", "vipcheck.service"]
                        .iter()
                        .any(|name| file.path.ends_with(name))
                });

                let edit = |file: FileRecord| {
                    SourceFile::new(
                        &(file.node.unwrap() + &file.path),
                        &file.content.replace("--fallback-url", option),
                    )
                };
                let files: Vec<_> = files.into_iter().map(edit).collect();
                let findings = lint_files("lb-render", &files).unwrap();
                assert_eq!(
                    findings.iter().filter(|finding| finding.check == "check-needs-api").count(),
                    warnings
                );
                let last = failover::lint::predict(&files).unwrap().pop().unwrap();
                assert_eq!((&*last.case, last.unknown, last.max_ms), ("api-down", false, outage_ms));
            }
        }
    }

    #[test]
    fn rhel_drop_in_adds_the_runtime_directory_and_master_socket() {
        let files = render_files(&edited_example(&[("os: debian-12", "os: almalinux-9")]), &[]);
        let unit = content(&files, "haproxy.service.d/50-bareplane.conf");
        assert!(
            unit.contains("\nRuntimeDirectory=haproxy\n"),
            "only the unit creates the socket's directory: {unit}"
        );
        assert!(unit.lines().any(|line| line.starts_with("ExecStart=/") && line.contains(" -S /")), "{unit}");
        let debian_files = render_files(EXAMPLE_PLATFORM, &[]);
        assert!(!content(&debian_files, "haproxy.service.d/50-bareplane.conf").contains("RuntimeDirectory"));
    }

    #[test]
    fn escapes_percent_signs_only_in_systemd_units() {
        let files =
            render_files(&edited_example(&[("  advert_ms: 100", "  stats_socket: /run/9%a.sock")]), &[]);
        assert!(content(&files, "haproxy.cfg").contains("stats socket /run/9%a.sock "));
        assert!(content(&files, "vipcheck.service").contains("--haproxy-socket /run/9%%a.sock "));
    }

    #[test]
    fn rendering_is_deterministic() {
        assert_eq!(
            render_files(&edited_example(&DUAL_STACK), &[]),
            render_files(&edited_example(&DUAL_STACK), &[])
        );
    }

    #[test]
    fn dual_stack_instances_share_one_health_check() {
        let files = render_files(&edited_example(&DUAL_STACK), &[]);
        let config = content(&files, "keepalived.conf");
        assert_eq!(config.matches("vrrp_instance ").count(), 2);
        assert_eq!(config.matches("track_script {").count(), 1);
        assert!(config.contains("fd77::100/128 dev eth0") && config.contains("advert_int 0.05"));
        assert!(content(&files, "haproxy.cfg").contains("bind [::]:6443 v6only"));
    }

    #[test]
    fn directory_options_relocate_all_paths() {
        let files = render_files(
            EXAMPLE_PLATFORM,
            &["--etc-dir", "/lab/lb1/etc", "--run-dir", "/lab/lb1/run", "--tools-dir", "/opt/t"],
        );
        assert!(files.iter().all(|file| file.path.starts_with("/lab/lb1/etc/")));
        let all_content: String = files.iter().map(|file| file.content.as_str()).collect();
        for default_path in [" /run/", "\"/run/", "=/run/", " /etc/", "=/etc/", "/usr/local/bin/"] {
            assert!(!all_content.contains(default_path), "{default_path}");
        }
        assert!(all_content.contains("/opt/t/ha-vipcheck --track-age /lab/lb1/run/bareplane/vip.track"));
    }

    #[test]
    fn omits_options_that_an_old_haproxy_lacks() {
        assert!(content(&render_files(EXAMPLE_PLATFORM, &[]), "haproxy.cfg").contains("clitcpka-idle"));
        assert!(
            !content(&render_files(EXAMPLE_PLATFORM, &["--haproxy-version", "2.2"]), "haproxy.cfg")
                .contains("clitcpka-idle")
        );
    }

    #[test]
    fn pods_replace_the_services_but_not_the_watcher() {
        let files = render_files(
            EXAMPLE_PLATFORM,
            &["--static-pod", "--keepalived-image", "registry.lan/keepalived:2.2"],
        );
        assert!(content(&files, "manifests/keepalived.yaml").contains("image: registry.lan/keepalived:2.2"));
        assert!(!content(&files, "bareplane-vipcheck.service").contains("--pidfile"));
        assert!(!files.iter().any(|file| file.path.contains(".service.d/")));
        assert!(!content(&files, "haproxy.cfg").contains("chroot"));
    }

    #[test]
    fn mounts_the_stats_socket_directory_into_the_pod() {
        let mounts = |socket: &str| {
            let socket = format!("  stats_socket: {socket}\n  advert_ms: 100");
            let document = edited_example(&[("  advert_ms: 100", socket.as_str())]);
            let files = render_files(&document, &["--static-pod", "--keepalived-image", "k"]);
            content(&files, "manifests/haproxy.yaml").matches("\"/var/lib/haproxy\"").count()
        };
        assert_eq!(mounts("/var/lib/haproxy/stats"), 2);
        assert_eq!(mounts("/run/haproxy/stats"), 0);
    }
}
