"""The keys and options that take a certificate, key or secret, for secret_files.py.

A command is a shell line. The file under test is `given`: beside $DOCUMENT, or in the working directory if there is none.
$GIVEN is its absolute path, $SERVER a TLS server, $FILES has correct files, and what a command writes to $HOST counts as a host's.
"""

import copy
from dataclasses import dataclass, replace
from typing import Any

import yaml

PASSWORD = "5ec4e75ec4e7c0de"
CERTIFICATE = "BEGIN CERTIFICATE"


@dataclass(frozen=True)
class Case:
    name: str
    kind: str
    command: str
    # A text that the server or a host must get with the reference file.
    effect: str = ""
    document: Any = None
    secret: str = PASSWORD
    # The command retries, so it is ended after its first request.
    retries: bool = False
    # The user may mean to pass on a private key.
    takes_any_text: bool = False
    only_warns: bool = False


Options = dict[str, Case]


def option(kind: str, arguments: str, effect: str = "", **settings: Any) -> Case:
    return Case("", kind, arguments, effect, **settings)


def tls(ca: str = "--ca-file", certificate: str = "--cert-file", key: str = "--key-file") -> Options:
    return {
        ca: option("ca", f"{ca} given", "client"),
        certificate: option("certificate", f"{ca} $FILES/ca.pem {certificate} given {key} $FILES/leaf.key", "leaf"),
        key: option("key", f"{ca} $FILES/ca.pem {certificate} $FILES/chain.pem {key} given", "leaf"),
    }


def secret(name: str, others: str = "", effect: str = "", prefix: str = "file:", **settings: Any) -> Options:
    return {name: option("secret", f"{others} {name} {prefix}given", effect, **settings)}


def unobserved(options: Options) -> Options:
    """For a command that reads its options, but ends before the server gets them."""
    return {name: replace(case, effect="") for name, case in options.items()}


def of_command(line: str, options: Options, **settings: Any) -> list[Case]:
    """The options replace `@` in the line. The last command of a list is the one under test."""
    tool = line.rpartition("; ")[2].split()[0]
    return [replace(case, name=f"{tool} {name}", command=line.replace("@ ", f"{case.command} "), **settings) for name, case in options.items()]


TRUST = "--ca-file $FILES/ca.pem"
TLS = tls()
TOKEN = secret("--token", TRUST, PASSWORD)
TOKEN_FILE = secret("--token-file", TRUST, PASSWORD, prefix="")
USER = secret("--password", f"{TRUST} --user admin", PASSWORD)
HTTP = TLS | TOKEN | USER | secret("--header", TRUST, PASSWORD, prefix="X-Key=file:")
REGISTRY = TLS | secret("--login", TRUST, PASSWORD, prefix="ci@$SERVER=file:")
SCHEMAS = tls("--registry-ca-file", "--registry-cert-file", "--registry-key-file") | {
    **secret("--registry-password", "--registry-ca-file $FILES/ca.pem --registry-user app", PASSWORD),
    **secret("--registry-token", "--registry-ca-file $FILES/ca.pem", PASSWORD),
}
CATALOG = secret("--catalog-token", TRUST, PASSWORD) | secret("--catalog-credential", TRUST, secret=f"id:{PASSWORD}")
KAFKA_SETTINGS = f"security.protocol=ssl\nssl.ca.location=$FILES/ca.pem\nsasl.password={PASSWORD}"
SECURITY = secret("--security", effect="client", secret=KAFKA_SETTINGS, retries=True)
PSK = secret("--psk", "--psk-identity lab", secret=PASSWORD * 2)
SIGNING_PASSWORD = secret("--password", f"{TRUST} --key $FILES/leaf.key")
IMAGE = "$SERVER/api@sha256:" + "0" * 64
ROW = """echo '{"id":1,"host":"cp1","key":"load","value":1,"message":"hello"}' >row; """
VALUES = 'echo "image: $SERVER/api:1" >values.yaml; '
HOSTS = "inventory select name=cp1 $EXAMPLES/platform.yaml >hosts; "
KUBECONFIG = """echo "{current-context: a, contexts: [{name: a, context: {cluster: a}}],
    clusters: [{name: a, cluster: {server: 'https://$SERVER', certificate-authority: $FILES/ca.pem}}]}" >kubeconfig; """
AWS = "--endpoint https://$SERVER"
AWS_KEYS = f"[default]\naws_access_key_id = key\naws_secret_access_key = {PASSWORD}"
AWS_LOGIN = TLS | secret("--credentials-file", TRUST, "client", prefix="", secret=AWS_KEYS)

PLATFORM = yaml.safe_load("""
version: 1
cluster: {name: lab, kubernetes: "1.36.3"}
network: {node_cidrs: [192.0.2.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts: [{name: cp1, roles: [control-plane, worker], ip: 192.0.2.21}]
""")
PIPELINE = yaml.safe_load("""
version: 1
name: shop
databases: {shop: {url: "postgres://app@$SERVER/shop?sslmode=require"}}
kafka: {brokers: [$SERVER], config: {security.protocol: ssl, ssl.ca.location: $FILES/ca.pem}}
topics: {raw: {}, clean: {}}
sources: [{name: orders, from: shop, table: orders, to: raw}]
transforms: [{name: tidy, from: raw, to: clean, clean: [{trim: [name]}]}]
""")


def merged(base: Any, *changes: str) -> Any:
    def merge(old: Any, new: Any) -> Any:
        if not (isinstance(old, dict) and isinstance(new, dict)):
            return new
        return old | {name: merge(old.get(name), value) for name, value in new.items()}

    document = copy.deepcopy(base)
    for change in changes:
        document = merge(document, yaml.safe_load(change))
    return document


def option_cases() -> list[Case]:
    offsite = "cluster: {backup: {offsite: {url: 's3://backups/lab', endpoint: 'https://$SERVER', recipients_file: $FILES/age.pub}}}"
    backups = merged(PLATFORM, offsite, "logins: {backup: {user: key, password: 'env:OTHER'}}")
    copies = merged(
        PIPELINE,
        "captures: [{name: database, from: shop, tables: ['*']}]",
        "sinks: [{kind: lake, name: copy, capture: database, url: 's3://lake/shop', format: iceberg, catalog: 'https://$SERVER'}]",
    )
    # An option's file is in the working directory.
    here = "cp ../site/given . 2>/dev/null; "
    listener = unobserved(TLS | {"--ca-file": option("ca", "--cert-file $FILES/chain.pem --key-file $FILES/leaf.key --ca-file given")})
    cacert = {"--cacert": option("ca", "--cacert given", "client")}
    public_key = {"--key": option("public-key", f"{TRUST} --key given")}
    openpgp = {"--key": option("openpgp", "--key given"), "--docker-key": option("openpgp", "--repos docker --docker-key given")}
    etcd = tls("--ca", "--cert", "--key")
    snmp_user = "--interfaces snmp --snmp-user monitor --snmp-auth sha256"
    groups = [
        of_command(f"{here}backup-store list @ $DOCUMENT", TLS, document=backups),
        of_command(f"{here}backup-store fetch {TRUST} --out backup @ $DOCUMENT", {"--identity": option("identity", "--identity given")}, document=backups),
        of_command(f"{here}backup-store fetch-keys {TRUST} --out keys @ $DOCUMENT", {"--identity": option("identity", "--identity given")}, document=backups),
        of_command(f"ami-deploy plan {AWS} @ --image ami-0123456789abcdef0 --template web", AWS_LOGIN),
        of_command("base-check @ $SERVER/api:1", REGISTRY),
        of_command(f"imagebuilder-render plan {AWS} @ $EXAMPLES/image.yaml", AWS_LOGIN),
        of_command("k8s-label plan --image-from $SERVER/api:1 @ $EXAMPLES/shop.yaml", REGISTRY),
        of_command(f"{VALUES}pull-policy plan --policy Always --pin @ values.yaml", REGISTRY),
        of_command(f"echo '{{version: 1, name: motd, targets: all}}' >a.yaml; ssm-associate status {AWS} @ a.yaml", AWS_LOGIN),
        of_command(f"echo '{{version: 1, parameters: {{a: 1}}}}' >p.yaml; ssm-params check --prefix /base {AWS} @ p.yaml", AWS_LOGIN),
        of_command(f"{here}cluster-download --only kubernetes-key --mirror https://$SERVER @ $DOCUMENT", TLS, document=PLATFORM),
        of_command("cluster-verify urls @ https://$SERVER/", {"--ca-file": TLS["--ca-file"]}),
        of_command("etcd-check check @ --endpoints https://$SERVER", etcd, retries=True),
        of_command(f"{KUBECONFIG}node-replace plan --node cp1 --kubeconfig kubeconfig @ --endpoints https://$SERVER $EXAMPLES/platform.yaml", unobserved(etcd)),
        of_command("kubeadm-join ca-hash @ ", {"ca-hash": option("ca", "given")}),
        of_command("kubeadm-join mint-token @ --endpoint 192.0.2.21:6443 --out credentials --secret secret", {"--ca": option("ca", "--ca given")}),
        of_command("cert-expiry scan @ >/dev/null", {"scan": option("ca", "given")}),
        of_command("mkdir -p root; repo-setup plan --root root --os debian-12 --host cp1 @ $EXAMPLES/platform.yaml", openpgp),
        of_command(f"{HOSTS}ssh-fan run @ -- true <hosts", secret("--sudo-password")),
        of_command(
            f"{KUBECONFIG}argo-app render --name shop --repo https://git.lan/c --path shop --dest-namespace shop >a.yaml; "
            "argo-app plan --kubeconfig kubeconfig @ a.yaml", TLS,
        ),
        of_command("argo-wait shop @ --url https://$SERVER", HTTP),
        of_command("chart-push --repo https://$SERVER/charts.git --branch main -m api @ -- true", TLS | TOKEN),
        of_command(f"{VALUES}git init -q; helm-bump release @ --image $SERVER/api:2 values.yaml", REGISTRY | public_key),
        of_command("hook-recv --listen $SERVER --token env:OTHER @ -- true", listener | secret("--token")),
        of_command("jenkins-run --url https://$SERVER @ --job shop/api", HTTP),
        of_command(f"{KUBECONFIG}rollout-check --kubeconfig kubeconfig --namespace shop --deployment api @ --image {IMAGE}", unobserved(REGISTRY)),
        of_command("echo ceTaskId=AX1 >task.txt; sonar-gate --url https://$SERVER @ --report-task task.txt", HTTP),
        of_command("tag-watch @ $SERVER/api:1", REGISTRY | public_key),
        of_command('echo "FROM $SERVER/base:1" >Dockerfile; img-build --driver builtin -o oci:build:1 @ .', REGISTRY),
        of_command("img-push @ $SERVER/api:1 $SERVER/copy:1", REGISTRY | {"--sign-key": option("key", f"{TRUST} --sign-key given")}),
        of_command("img-check @ $SERVER/api:1", REGISTRY),
        of_command("img-sbom @ $SERVER/api:1", REGISTRY),
        of_command("img-scan --db $EXAMPLES/advisories.db --at 2026-06-01T00:00:00Z @ $SERVER/api:1", REGISTRY),
        of_command(f"img-sign verify --key $FILES/leaf.pub @ {IMAGE}", REGISTRY),
        of_command(f"img-sign verify @ {IMAGE}", public_key),
        of_command(f"img-sign sign @ {IMAGE}", SIGNING_PASSWORD | {"--key": option("key", f"{TRUST} --key given")}),
        of_command("vulndb-build -o new.db --unsigned @ --pull $SERVER/advisories:1", REGISTRY),
        of_command("vulndb-build -o new.db @ --pull $SERVER/advisories:1", public_key),
        of_command("""echo '{"id": "A-1", "modified": "2026-01-01T00:00:00Z"}' >a.json; """ + "vulndb-build -o a.db --osv a.json @ --push $SERVER/advisories:1", SIGNING_PASSWORD),
        of_command("ha-drill run custom --inject true --heal true --settle-timeout 1m @ --target https://$SERVER/", cacert, retries=True),
        of_command("ha-vipcheck --timeout 1m @ --url https://$SERVER/", cacert),
        of_command(f"{ROW}efk-ship --url https://$SERVER --index logs-a-b @ <row", HTTP, retries=True),
        of_command("es-query --url https://$SERVER @ --index logs-a-b", HTTP),
        of_command("es-query --url https://es.lan --tries 1 @ --index logs-a-b", secret("--proxy", secret=f"http://a:{PASSWORD}@127.0.0.1:1")),
        of_command("es-setup check --url https://$SERVER @ $EXAMPLES/logs.yaml", HTTP),
        of_command("fluent-in --listen $SERVER @ ", listener | secret("--shared-key") | secret("--login", prefix="app=file:")),
        of_command(f"{ROW}fluent-out --to $SERVER --tls @ <row", TLS, retries=True),
        of_command(
            f"{ROW}fluent-out --to 127.0.0.1:1 --retry-timeout 0s @ <row", secret("--shared-key") | secret("--password", "--user app --shared-key env:OTHER")
        ),
        of_command("fluentd-render --engine fluentd --url https://es.lan @ $EXAMPLES/platform.yaml >$HOST/manifests", {"--ca-file": option("ca", "--ca-file given", CERTIFICATE)}),
        of_command("kibana-objects check --url https://$SERVER @ $EXAMPLES/dashboards.yaml", HTTP),
        of_command(
            KUBECONFIG + """echo '{"message":"a","kubernetes":{"namespace":"a","pod":{"name":"a","uid":"1"}}}' >event; """
            "kube-enrich --kubeconfig kubeconfig --node w1 @ <event", unobserved(TLS),
        ),
        of_command("ipmi-metrics --target cp1=127.0.0.1:1 --timeout 50ms --user a @ ", secret("--password") | secret("--kg", "--password env:PWD")),
        of_command("redfish-metrics @ --target cp1=https://$SERVER", unobserved(HTTP) | TLS),
        of_command(
            "snmp-metrics --target ups=127.0.0.1:1 --profile ups --timeout 50ms @ ",
            secret("--community") | secret("--password", "--user a") | secret("--privacy-password", "--user a --password env:OTHER"),
        ),
        of_command(f"{ROW}zbx-send --server 127.0.0.1:1 --tries 1 @ <row", PSK),
        of_command(f"{ROW}zbx-send --server $SERVER --tls @ <row", TLS, retries=True),
        of_command(f"{HOSTS}zbx-sync plan --url https://$SERVER --token env:OTHER @ <hosts", TLS),
        of_command(f"{HOSTS}zbx-sync plan --url https://$SERVER @ <hosts", unobserved(TOKEN | USER)),
        of_command(
            f"{HOSTS}zbx-sync plan --url https://$SERVER {TRUST} --token env:OTHER @ <hosts",
            PSK | secret("--header", prefix="X-Key=file:") | secret("--macro", prefix="KEY=file:") | secret("--snmp-password", snmp_user)
            | secret("--snmp-privacy-password", f"{snmp_user} --snmp-password env:OTHER"),
        ),
        of_command("bareplane init pipeline --url postgres://app@$SERVER/shop?sslmode=require @ --out -", secret("--password", effect=PASSWORD), retries=True),
        of_command(f"{here}copy-diff --pipeline $DOCUMENT @ ", SECURITY, document=copies),
        of_command("dag-watch --url https://$SERVER --dag shop --trigger @ --key a", TLS | TOKEN_FILE),
        of_command(f"{here}db-capture resnapshot --pipeline $DOCUMENT --table orders @ ", SECURITY, document=copies),
        of_command("db-extract --url postgres://app@$SERVER/shop?sslmode=require @ --table orders", secret("--password", effect=PASSWORD), retries=True),
        of_command("kafka-lag --brokers $SERVER @ --all", SECURITY),
        of_command("kafka-relay --brokers $SERVER @ --from topic:raw", SECURITY),
        of_command(f"{ROW}kafka-relay --brokers 127.0.0.1:1 --to topic:raw --schema-registry https://$SERVER --value-schema latest @ <row", SCHEMAS, retries=True),
        of_command(f"{here}kafka-topics plan --pipeline $DOCUMENT @ ", SECURITY, document=PIPELINE),
        of_command(f"lake-query --lake s3://lake/shop {AWS} @ --sql 'SELECT 1'", AWS_LOGIN),
        of_command("lake-query --lake s3://lake/shop --catalog https://$SERVER @ --sql 'SELECT 1'", CATALOG),
        of_command(f"{ROW}lake-sink --lake s3://lake/shop {AWS} --topic raw @ <row", AWS_LOGIN),
        of_command(f"{ROW}lake-sink --lake s3://lake/shop --catalog https://$SERVER --namespace a --topic raw @ <row", CATALOG),
        of_command("lake-sink --lake file:lake --topic raw --in topic:raw --brokers $SERVER @ ", SECURITY),
        of_command("nifi-flow status shop @ --url https://$SERVER", TLS | TOKEN_FILE | USER),
        of_command(f"{ROW}nosql-put --store redis --url rediss://$SERVER --table a --pk id --version-field value @ <row", TLS | secret("--password", TRUST, PASSWORD), retries=True),
        of_command(f"{ROW}nosql-put --store mongo --url mongodb://$SERVER/shop --table a --pk id --version-field value @ <row", TLS, retries=True),
        of_command(
            f"{ROW}nosql-put --store redis --url rediss+sentinel://$SERVER/main --table a --pk id --version-field value @ <row",
            secret("--sentinel-password", TRUST, PASSWORD), retries=True,
        ),
        of_command(f"{ROW}nosql-put --store dynamodb {AWS} --table a --pk id --version-field value @ <row", AWS_LOGIN, retries=True),
        of_command(f"{ROW}record-clean --rule 'hash: {{fields: [host]}}' @ <row >$HOST/rows", {"--key-file": option("hash-key", "--key-file given")}),
        of_command(f"{here}record-clean --pipeline $DOCUMENT --step tidy --kafka @ ", SECURITY, document=PIPELINE),
        of_command("stream-agg --brokers $SERVER --from topic:raw --to topic:clean --group g --window tumbling:1m --time ts --agg n=count --watermark 5s @ ", SECURITY),
        of_command(f"{ROW}warehouse-load apply --url postgres://app@$SERVER/shop?sslmode=require --table a @ <row", secret("--password", effect=PASSWORD), retries=True),
        of_command(f"{ROW}warehouse-load apply --url redshift-serverless://group/shop {AWS} --lake s3://lake/shop --topic raw --table a @ ", AWS_LOGIN),
        of_command("warehouse-load plan --url postgres://app@$SERVER/shop --lake s3://lake/shop --catalog https://$SERVER --namespace a --topic raw --table a @ ", CATALOG),
    ]  # fmt: skip
    return [case for group in groups for case in group]


def platform_cases() -> list[Case]:
    agents = "node-agents stage --out staged $DOCUMENT && mkdir $HOST/etc && node-agents apply --root $HOST --host cp1 --files staged $DOCUMENT >/dev/null; s=$?; rm -rf $HOST/var; exit $s"
    flow = "cluster-up plan --commands $COMMANDS --part {} $DOCUMENT"
    zabbix = """{endpoints: {zabbix: {server: 'z.lan:10051', api: 'https://z.lan'}}, logins: {zabbix: {token: 'env:OTHER'}},
        monitoring: {psk: 'env:OTHER', urls: ['https://a.lan'], notify: {webhook: 'env:OTHER'}}}"""
    mail = "{monitoring: {notify: {mail: {server: 'm.lan:587', from: a@m.lan, to: [b@m.lan]}}}, logins: {mail: {user: a, password: 'env:OTHER'}}}"
    bmc = "hosts: [{name: cp1, roles: [control-plane, worker], ip: 192.0.2.21, bmc: {address: 192.0.2.121, user: a, %s}}]"
    logging = "{endpoints: {elasticsearch: ['https://192.0.2.21:9200']}, logging: {shipper: {token: 'env:OTHER'}}, logins: {elasticsearch: {user: a, password: 'env:OTHER'}}}"
    backup = """{cluster: {backup: {offsite: {url: 's3://backups/lab', recipients_file: $FILES/age.pub}}},
        logins: {backup: {user: key, password: 'env:OTHER'}}}"""
    updates = "{endpoints: {charts: 'https://127.0.0.1:1/c'}, image_updates: {image: '127.0.0.1:1/u:1', images: [{name: r.lan/a, file: values.yaml}]}}"
    elastic = "{accept: [addons.elastic.values.ca_key], logins: {elasticsearch: {ca_file: $FILES/leaf.pem}}, addons: [{name: elastic, values: {replicas: 1, storage_class: a, ca_key: 'file:$FILES/leaf.key'}}]}"
    kafka = """{endpoints: {kafka: ['192.0.2.21:9094']}, addons: [{name: kafka, values: {replicas: 1, storage_class: a}}], logins: {kafka: {user: a, password: 'env:OTHER'}},
        tls: {cert_file: $FILES/chain.pem, key: 'file:$FILES/leaf.key'}}"""
    argocd = "{endpoints: {charts: 'https://git.lan/c'}, addons: [{name: argocd}]}"

    def key(path: str, kind: str, command: str, *changes: str, **settings: Any) -> Case:
        effect = {"secret": PASSWORD, "key": "PRIVATE KEY", "public-key": "PUBLIC KEY", "openpgp": "PGP", "recipients": "age1"}.get(kind, CERTIFICATE)
        return Case(f"platform {path}", kind, command, settings.pop("effect", effect), merged(PLATFORM, *changes), **settings)

    def login(name: str, command: str, *changes: str) -> list[Case]:
        return [
            key("logins.*.password", "secret", command, *changes, f"logins: {{{name}: {{user: a, password: 'file:given'}}}}"),
            key("logins.*.ca_file", "ca", command, *changes, f"logins: {{{name}: {{ca_file: $GIVEN}}}}"),
        ]

    addons, search = flow.format("addons"), "es-query --platform $DOCUMENT --index logs-a-b"
    server = "{endpoints: {elasticsearch: ['https://$SERVER']}, logins: {elasticsearch: {ca_file: $FILES/ca.pem}}}"
    return [
        key("monitoring.psk", "secret", agents, zabbix, "monitoring: {psk: 'file:given'}", secret=PASSWORD * 2),
        key("monitoring.ca_file", "ca", agents, zabbix, "monitoring: {ca_file: $GIVEN}"),
        key("monitoring.notify.webhook", "secret", agents, zabbix, "monitoring: {notify: {webhook: 'file:given'}}", secret=f"https://h.lan/{PASSWORD}"),
        key("monitoring.notify.routing_key", "secret", agents, zabbix, "monitoring: {notify: {webhook_format: pagerduty, routing_key: 'file:given'}}"),
        key("logins.*.ca_file", "ca", agents, zabbix, "logins: {zabbix: {ca_file: $GIVEN}}"),
        *login("mail", agents, zabbix, mail),
        *login("bmc", agents, zabbix, bmc % "kind: redfish"),
        key("hosts.*.bmc.password", "secret", agents, zabbix, bmc % "password: 'file:given'"),
        key("hosts.*.bmc.ca_file", "ca", agents, zabbix, bmc % "ca_file: $GIVEN", only_warns=True),
        key("logging.shipper.password", "secret", agents, logging, "logging: {shipper: {token: null, user: a, password: 'file:given'}}"),
        key("logging.shipper.token", "secret", agents, logging, "logging: {shipper: {token: 'file:given'}}"),
        key("logging.shipper.ca_file", "ca", agents, logging, "logging: {shipper: {token: 'env:OTHER', ca_file: $GIVEN}}"),
        *login("backup", agents, backup),
        key("cluster.backup.offsite.node_logins.*.password", "secret", agents, backup, "cluster: {backup: {offsite: {node_logins: {cp1: {user: a, password: 'file:given'}}}}}"),
        key("cluster.backup.offsite.recipients_file", "recipients", agents, backup, "cluster: {backup: {offsite: {recipients_file: $GIVEN}}}"),
        key("logins.*.password", "secret", search, server, "logins: {elasticsearch: {user: a, password: 'file:given'}}"),
        key("logins.*.token", "secret", search, server, "logins: {elasticsearch: {token: 'file:given'}}"),
        key("cluster.registries.*.password", "secret", flow.format("runtime"), "cluster: {registries: {r.lan: {user: a, password: 'file:given'}}}"),
        key("cluster.registries.*.token", "secret", flow.format("runtime"), "cluster: {registries: {r.lan: {user: a, token: 'file:given'}}}"),
        key("cluster.registries.*.ca_file", "ca", flow.format("runtime"), "cluster: {registries: {r.lan: {ca_file: $GIVEN}}}"),
        *login("charts", flow.format("updates"), updates),
        *login("registry", flow.format("updates"), updates),
        key("image_updates.images.*.public_key", "public-key", flow.format("updates"), updates, "image_updates: {images: [{name: r.lan/a, file: v.yaml, public_key: $GIVEN}]}"),
        *login("charts", addons, argocd),
        *login("elasticsearch", addons, logging, elastic),
        key("addons.*.values.ca_key", "key", addons, logging, elastic, "addons: [{name: elastic, values: {replicas: 1, storage_class: a, ca_key: 'file:given'}}]"),
        key("logins.*.password", "secret", addons, kafka, "logins: {kafka: {password: 'file:given'}}"),
        key("tls.cert_file", "certificate", addons, kafka, "tls: {cert_file: $GIVEN}"),
        key("tls.key", "key", addons, kafka, "tls: {key: 'file:given'}"),
        key("addons.*.secret_values", "secret", addons, "addons: [{name: a, namespace: a, chart: $FILES/ca.pem, secret_values: {a: ['file:given']}}]", takes_any_text=True),
        key("packages.kubernetes.key", "openpgp", flow.format("repositories"), "packages: {kubernetes: {key: given}}"),
        key("packages.docker.key", "openpgp", flow.format("repositories") + " --key $FILES/openpgp.asc", "packages: {docker: {key: given}}"),
        key("defaults.ssh.sudo_password", "secret", "ssh-fan run --platform $DOCUMENT -- true", "defaults: {ssh: {sudo_password: 'file:$GIVEN'}}", effect=""),
        key(
            "hosts.*.ssh.sudo_password", "secret", "ssh-fan run --platform $DOCUMENT -- true",
            "hosts: [{name: cp1, roles: [control-plane], ip: 192.0.2.21, ssh: {sudo_password: 'file:$GIVEN'}}]", effect="",
        ),
    ]  # fmt: skip


def pipeline_cases() -> list[Case]:
    def key(path: str, kind: str, command: str, change: str, effect: str = PASSWORD, **settings: Any) -> Case:
        return Case(f"pipeline {path}", kind, command, effect, merged(PIPELINE, change), retries=True, **settings)

    def step(tool: str, name: str) -> str:
        return f"{ROW}{tool} --pipeline $DOCUMENT --step {name} <row"

    extract, topics = "db-extract --pipeline $DOCUMENT --step orders", "kafka-topics plan --pipeline $DOCUMENT"
    postgres = "postgres://app@$SERVER/shop?sslmode=require"
    client = "kafka: {config: {ssl.certificate.location: %s, ssl.key.location: %s}}"
    lake = "sinks: [{kind: lake, name: a, from: [raw], url: 's3://lake/shop', format: iceberg, catalog: 'https://$SERVER', namespace: a, %s}]"
    store = "sinks: [{kind: nosql, name: a, from: [raw], store: redis, table: a, pk: id, %s}]"
    redis = "rediss://%s$SERVER?ssl_ca_certs=$FILES/ca.pem"
    registry = "{topics: {raw: {format: avro}}, transforms: null, kafka: {registry: {%s}}}"
    relay = f"{ROW}kafka-relay --pipeline $DOCUMENT --registry-ca-file $FILES/ca.pem --to topic:raw <row"
    hashing = "clean: [{hash: {fields: [host], key: 'file:given'}}]"
    return [
        key("sources.*.clean.*.hash.key", "hash-key", step("record-clean", "a") + " >$HOST/rows", f"sources: [{{name: a, from: shop, table: a, to: raw, {hashing}}}]", ""),
        key("transforms.*.clean.*.hash.key", "hash-key", step("record-clean", "a") + " >$HOST/rows", f"transforms: [{{name: a, from: raw, to: clean, {hashing}}}]", ""),
        key("databases.*.password", "secret", extract, "databases: {shop: {password: 'file:given'}}"),
        key("databases.*.url", "secret", extract, "databases: {shop: {url: 'file:given'}}", secret=postgres.replace("app", f"app:{PASSWORD}")),
        key("databases.*.url", "ca", extract, f"databases: {{shop: {{password: 'env:OTHER', url: '{postgres}&sslrootcert=given'}}}}", "client"),
        key("kafka.security", "secret", topics, "kafka: {security: 'file:given'}", "client", secret=KAFKA_SETTINGS),
        key("kafka.config.ssl.ca.location", "ca", topics, "kafka: {config: {ssl.ca.location: given}}", "client"),
        key("kafka.config.ssl.certificate.location", "certificate", topics, client % ("given", "$FILES/leaf.key"), "leaf"),
        key("kafka.config.ssl.key.location", "key", topics, client % ("$FILES/chain.pem", "given"), "leaf"),
        key("kafka.login.password", "secret", topics, "kafka: {config: null, login: {user: a, password: 'file:given', ca_file: $FILES/ca.pem}}", "client"),
        key("kafka.login.ca_file", "ca", topics, "kafka: {config: null, login: {user: a, password: 'env:OTHER', ca_file: given}}", "client"),
        key("kafka.registry.url", "secret", relay, registry % "url: 'file:given'", "client", secret="https://$SERVER"),
        key("kafka.registry.password", "secret", relay, registry % "url: 'https://$SERVER', user: a, password: 'file:given'", "client"),
        key("sinks.*.catalog_token", "secret", step(f"lake-sink {TRUST}", "a"), lake % "catalog_token: 'file:given'", "client"),
        key("sinks.*.catalog_credential", "secret", step(f"lake-sink {TRUST}", "a"), lake % "catalog_credential: 'file:given'", "client", secret=f"id:{PASSWORD}"),
        key("sinks.*.password", "secret", step("nosql-put --version-field value", "a"), store % f"url: '{redis % ''}', password: 'file:given'"),
        key("sinks.*.url", "secret", step("nosql-put --version-field value", "a"), store % "url: 'file:given'", secret=redis % f":{PASSWORD}@"),
    ]  # fmt: skip


def other_document_cases() -> list[Case]:
    def key(name: str, kind: str, command: str, document: str, effect: str = "") -> Case:
        return Case(name, kind, command, effect, yaml.safe_load(document))

    logins = "{version: 1, targets: {cp1: {%s}}}"
    redfish = "redfish-metrics --logins $DOCUMENT --target cp1=https://$SERVER"
    udp = "--logins $DOCUMENT --target cp1=127.0.0.1:1 --timeout 50ms"
    streams = "{version: 1, streams: {web: {names: [logs-web-*]}}, shipper: {user: a, password: 'file:given'}}"
    return [
        key("redfish-metrics --logins", "ca", redfish, logins % "ca_file: given", "client"),
        key("redfish-metrics --logins", "key", redfish, logins % "ca_file: $FILES/ca.pem, cert_file: $FILES/chain.pem, key_file: given", "leaf"),
        key("ipmi-metrics --logins", "secret", f"ipmi-metrics {udp}", logins % "user: a, password: 'file:given'"),
        key("snmp-metrics --logins", "secret", f"snmp-metrics --profile ups {udp}", logins % "snmp: {community: 'file:given'}"),
        key("trap-recv --users", "secret", "trap-recv --listen 192.0.2.99:162 --users $DOCUMENT", "{version: 1, communities: ['file:given']}"),
        key("es-setup shipper", "secret", f"es-setup plan --url https://$SERVER {TRUST} $DOCUMENT", streams),
        key("ssm-params secret", "secret", f"ssm-params plan --prefix /a {AWS} {TRUST} $DOCUMENT", "{version: 1, parameters: {a: {secret: 'file:given'}}}"),
    ]


CASES = option_cases() + platform_cases() + pipeline_cases() + other_document_cases()

# By reason, the names that look sensitive and have no case.
EXEMPT = {
    "a path on a host, which the API server or haproxy opens": [
        *(f"kubeadm-{tool} --etcd-{part}" for tool in ("init", "reconfigure") for part in ("ca", "cert", "key")),
        "platform load_balancing.ca_file",
    ],
    "it has public keys, which ssh-keygen reads": ["platform host_image.authorized_keys"],
    "ssh opens it": ["platform defaults.ssh.key", "platform hosts.*.ssh.key"],
    "the build gets its bytes, whatever they are": ["img-build --secret"],
    "another of our commands or kubectl writes it": [
        "kubeadm-init --credentials", "kubeadm-join --credentials", "kubeadm-join --secret", "kubeadm-renew --kubelet-credentials",
        "runtime-config --registry-secrets", "backup-store --keys", "node-step --mail-ca", "node-step --secrets",
    ],
    "the document refuses it": [f"platform cluster.backup.offsite.node_logins.*.{name}" for name in ("ca_file", "token")],
    "it is passed on to repo-setup": ["kubeadm-upgrade --key", "kubeadm-upgrade --docker-key", "cluster-up --key", "cluster-up --docker-key"],
    "it is passed on to backup-store": ["cluster-restore --identity", "cluster-restore-volume --identity"],
    "it is passed on to nifi-flow": [f"pipeline nifi.{name}" for name in ("ca_file", "cert_file", "password", "token_file")],
    "it is passed on to record-clean": ["pipeline captures.*.rules.*.clean.*.hash.key"],
    "only a running haproxy leads to it; it is read as by ha-vipcheck": ["lb-apply --cacert"],
    "it is text in the document, which must have only certificates": ["platform cluster.oidc.ca"],
    "it is read only after a broker has responded, by the same group of options as in kafka-relay or lake-sink": [
        *(f"{tool} {name}" for tool in ("db-capture", "lake-sink", "stream-agg") for name in SCHEMAS),
        *(f"{tool} {name}" for tool in ("copy-diff", "kafka-topics") for name in AWS_LOGIN | CATALOG),
    ],
    "it is read only after Zabbix has taken values, by the same group of options as in zbx-sync": [
        f"zbx-send {name}" for name in ("--header", "--password", "--token")
    ],
    "zbx-sync reads it only after Zabbix has responded, as it reads the webhook and the key of notify itself": [
        f"platform monitoring.notify.{name}" for name in ("heartbeat.webhook", "routes.*.webhook", "routes.*.routing_key")
    ],
    "it is the schema of a message's key": ["kafka-relay --key-schema", "stream-agg --key-schema"],
}  # fmt: skip
