"""Tests the dashboard for Grafana and the alert rules for Prometheus: they may use only metrics
that tallyd really serves.

`./dev check --full` also checks the alert rules with promtool, which is a part of Prometheus.
"""

import json
import pathlib
import re
import urllib.request

from cluster import FAST, Cluster, expect
import testing

BIN = testing.BIN
MONITORING = pathlib.Path(__file__).resolve().parents[2] / "docs" / "monitoring"
LABEL = re.compile(r'(\w+)="([^"]*)"')


def served_metrics(cluster):
    """Returns the names of all metrics of tallyd. For each name, returns a list with the labels of
    each time series.
    """
    metrics = {}
    for node in cluster.ids:
        url = f"http://127.0.0.1:{cluster.metrics_ports[node]}/metrics"
        text = urllib.request.urlopen(url, timeout=10).read().decode()
        for name in re.findall(r"^# TYPE (\S+)", text, re.M):
            metrics.setdefault(name, [])
        for name, labels in re.findall(r"^(\w+)(?:\{(.*)\})? \S+$", text, re.M):
            metrics.setdefault(name, []).append(dict(LABEL.findall(labels)))
    return metrics


def used_metrics(text):
    """Returns all metrics that `text` mentions, as pairs: the name, and the labels that the time
    series must have.
    """
    for name, labels in re.findall(r"\b(tally_\w+)(?:\{([^}]*)\})?", text):
        # Leave out the labels `job` and `instance`. Prometheus adds them when it collects the
        # metrics, so they never appear in the output of tallyd.
        yield name, {label: value for label, value in LABEL.findall(labels)
                     if label not in ("job", "instance")}


def texts_of(value):
    """Returns all texts in a JSON value."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, (dict, list)):
        for part in value.values() if isinstance(value, dict) else value:
            yield from texts_of(part)


def test_the_dashboard_and_the_alerts_use_metrics_that_exist():
    dashboard = json.loads((MONITORING / "grafana.json").read_text())
    files = {"grafana.json": "\n".join(texts_of(dashboard)),
             "alerts.yml": (MONITORING / "alerts.yml").read_text()}
    with Cluster(BIN, flags=FAST, redis=True) as cluster:
        cluster.wait_leader()
        cluster.ctl("inc", "hits")
        served = served_metrics(cluster)
    for file, text in files.items():
        used = list(used_metrics(text))
        expect(len(used) > 10, f"{file} mentions only {used}")
        for name, labels in used:
            expect(name in served, f"{file} uses {name}, which tallyd does not serve")
            expect(not labels or any(labels.items() <= each.items() for each in served[name]),
                   f"{file} uses {name} with {labels}, but there is no such time series")
