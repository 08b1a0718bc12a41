"""Derives the search request behind each chart in a file of saved objects: panels.py OBJECTS

Prints one line per chart, {"title", "index", "fields", "question"}, where "question" is the request body that Kibana
builds for an aggregation-based visualization:
    elastic.co/guide/en/kibana/8.17/add-aggregation-based-visualization-panels.html
"""

import json
import sys

METRIC_TYPES = {"min": "min", "max": "max", "sum": "sum", "avg": "avg", "cardinality": "cardinality"}


def bucket(agg: dict, sub_aggs: dict) -> dict:
    params = agg["params"]
    if agg["type"] == "date_histogram":
        aggregation = {"date_histogram": {"field": params["field"], "fixed_interval": "30m", "min_doc_count": params["min_doc_count"]}}
    else:
        order = {params["orderBy"] if params["orderBy"] in sub_aggs else "_count": params["order"]}
        aggregation = {"terms": {"field": params["field"], "size": params["size"], "order": order}}
    return aggregation | ({"aggs": sub_aggs} if sub_aggs else {})


with open(sys.argv[1], encoding="utf-8") as lines:
    objects = {saved_object["id"]: saved_object for saved_object in map(json.loads, lines)}
for saved_object in objects.values():
    if "kibanaSavedObjectMeta" not in saved_object["attributes"] or saved_object["type"] == "dashboard":
        continue
    source = json.loads(saved_object["attributes"]["kibanaSavedObjectMeta"]["searchSourceJSON"])
    view = next(objects[reference["id"]]["attributes"] for reference in saved_object["references"] if reference["name"] == source["indexRefName"])
    query = {"query_string": {"query": source["query"]["query"] or "*", "analyze_wildcard": True}}
    state = json.loads(saved_object["attributes"].get("visState", '{"aggs": []}'))
    aggregations = {agg["id"]: {agg["type"]: {"field": agg["params"]["field"]}} for agg in state["aggs"] if agg["type"] in METRIC_TYPES}
    for agg in reversed([agg for agg in state["aggs"] if agg["schema"] != "metric"]):
        aggregations = {agg["id"]: bucket(agg, aggregations)}
    fields = [agg["params"]["field"] for agg in state["aggs"] if "field" in agg["params"]]
    request = {"size": 0, "track_total_hits": True, "query": query, "aggs": aggregations}
    if saved_object["type"] == "search":
        fields = [view["timeFieldName"], *saved_object["attributes"]["columns"]]
        request = {"size": 5, "query": query, "sort": [{field: order} for field, order in saved_object["attributes"]["sort"]]}
    print(json.dumps({"title": saved_object["attributes"]["title"], "index": view["title"], "fields": fields, "question": request}))
