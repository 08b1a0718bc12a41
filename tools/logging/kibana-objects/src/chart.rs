//! Renders the `visState` of aggregation-based visualizations, which both Kibana and `OpenSearch` Dashboards
//! support.

use serde_json::{Value, json};

use crate::document::{Chart, ChartKind};

/// Renders the `visState` attribute of a chart.
pub(crate) fn vis_state(chart: &Chart, time_field: &str) -> Value {
    let mut aggregations = vec![chart.measure.aggregation()];
    let (kind, params) = match &chart.kind {
        ChartKind::Count { by } => {
            aggregations.push(date_histogram(time_field));
            aggregations.extend(by.as_ref().map(|by| terms_aggregation("3", "group", by, 5)));
            ("histogram", histogram_params(&chart.measure.label()))
        }
        ChartKind::Top { by, size } => {
            aggregations.push(terms_aggregation("2", "bucket", by, *size));
            ("table", table_params())
        }
        ChartKind::Number => ("metric", metric_params()),
    };
    json!({"title": chart.title, "type": kind, "aggs": aggregations, "params": params})
}

fn date_histogram(time_field: &str) -> Value {
    let params = json!({
        "field": time_field, "interval": "auto", "min_doc_count": 1, "useNormalizedEsInterval": true,
        "drop_partials": false, "extended_bounds": {},
    });
    json!({"id": "2", "enabled": true, "type": "date_histogram", "schema": "segment", "params": params})
}

/// A `terms` aggregation of the top values, with buckets for all other values and for events without the
/// field.
fn terms_aggregation(id: &str, schema: &str, field: &str, size: u16) -> Value {
    let params = json!({
        "field": field, "orderBy": "1", "order": "desc", "size": size,
        "otherBucket": true, "otherBucketLabel": "Other", "missingBucket": true, "missingBucketLabel": "Missing",
    });
    json!({"id": id, "enabled": true, "type": "terms", "schema": schema, "params": params})
}

fn histogram_params(label: &str) -> Value {
    let labels = |is_value_axis: bool| json!({"show": true, "filter": !is_value_axis, "truncate": 100});
    json!({
        "type": "histogram",
        "grid": {"categoryLines": false},
        "categoryAxes": [{
            "id": "CategoryAxis-1", "type": "category", "position": "bottom", "show": true, "style": {},
            "scale": {"type": "linear"}, "labels": labels(false), "title": {},
        }],
        "valueAxes": [{
            "id": "ValueAxis-1", "name": "LeftAxis-1", "type": "value", "position": "left", "show": true, "style": {},
            "scale": {"type": "linear", "mode": "normal"}, "labels": labels(true), "title": {"text": label},
        }],
        "seriesParams": [{
            "show": true, "type": "histogram", "mode": "stacked", "data": {"label": label, "id": "1"},
            "valueAxis": "ValueAxis-1", "drawLinesBetweenPoints": true, "showCircles": true,
        }],
        "addTooltip": true, "addLegend": true, "legendPosition": "right",
        "times": [], "addTimeMarker": false, "labels": {"show": false},
        "thresholdLine": {"show": false, "value": 10, "width": 1, "style": "full", "color": "#E7664C"},
    })
}

fn table_params() -> Value {
    json!({
        "perPage": 10, "showPartialRows": false, "showMetricsAtAllLevels": false, "showTotal": false,
        "totalFunc": "sum", "percentageCol": "",
    })
}

fn metric_params() -> Value {
    json!({
        "type": "metric", "addTooltip": true, "addLegend": false,
        "metric": {
            "percentageMode": false, "useRanges": false, "colorSchema": "Green to Red", "metricColorMode": "None",
            "colorsRange": [{"from": 0, "to": 10000}], "labels": {"show": true}, "invertColors": false,
            "style": {"bgFill": "#000", "bgColor": false, "labelColor": false, "subText": "", "fontSize": 60},
        },
    })
}
