# A starter dashboard for the logs that log-parse and efk-ship deliver (scripts/logs-up):
#
#   kibana-objects apply --url https://kibana.lan:5601 scripts/dashboards/logs-dashboards.yaml
version: 1
name: logs
views:
  logs: logs-*
searches:
  errors:
    title: Errors
    # Other shippers, and earlier releases, keep a program's own spelling.
    query: log.level:(error OR ERROR OR Error OR err OR fatal OR FATAL OR critical OR CRITICAL)
    columns: [log.level, kubernetes.namespace, kubernetes.pod.name, host.name, message]
dashboards:
  overview:
    title: Logs
    about: What programs log, and what is asked of them.
    since: 24h
    panels:
    - {title: Events, show: number}
    - {title: Errors, show: number, query: log.level:(error OR ERROR OR Error OR err OR fatal OR FATAL OR critical OR CRITICAL)}
    - {title: Requests, show: number, query: "http.response.status_code:*"}
    - {title: Requests that failed, show: number, query: "http.response.status_code:>=500"}
    - {title: Events by level, show: count, by: log.level}
    - {title: Requests by status, show: count, by: http.response.status_code, query: "http.response.status_code:*"}
    - {title: Pods that log most, show: top, by: kubernetes.pod.name}
    - {title: What fails, show: top, by: url.original, query: "http.response.status_code:>=500"}
    - {show: lines, search: errors}
