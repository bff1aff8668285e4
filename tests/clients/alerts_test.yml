# Tests of docs/prometheus-alerts.yml, run by alerts.py. The series have one sample per minute, and "1x9" stands for ten samples of 1.
#
# Each test lists every alert that fired at any time, so it also proves that no other alert fired.
rule_files: [../../docs/prometheus-alerts.yml]
evaluation_interval: 1m
tests:
  - name: a rolling upgrade is quiet, with each node away for 4 minutes and one scrape during an election
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x1 0x2 1x35}
      - {series: 'hourmark_node_ready{job="hourmark", instance="a"}', values: 1x1 stale _x2 0 1x34}
      - {series: 'hourmark_cluster_members{job="hourmark", instance="a"}', values: 3x1 stale _x2 0 3x34}
      - {series: 'hourmark_cluster_replicas_wanted{job="hourmark", instance="a"}', values: 3x1 stale _x2 0 3x34}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="a", member="a", member_id="1"}', values: 1x1 stale _x3 1x34}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="a", member="b", member_id="2"}', values: 1x1 stale _x3 0x3 1x30}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="a", member="c", member_id="3"}', values: 1x1 stale _x3 1x3 0x3 1x26}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="a", partition="0"}', values: 1x1 stale _x3 1x34}
      - {series: 'hourmark_partition_replicas_in_sync{job="hourmark", instance="a", partition="0"}', values: 3x1 stale _x3 2x8 3x25}
      - {series: 'hourmark_node_version{job="hourmark", instance="a", version="1.0.0"}', values: 1x1 stale}
      - {series: 'hourmark_node_version{job="hourmark", instance="a", version="1.1.0"}', values: _x5 1x300}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x5 0x2 1x31}
      - {series: 'hourmark_node_ready{job="hourmark", instance="b"}', values: 1x5 stale _x2 0 1x30}
      - {series: 'hourmark_cluster_members{job="hourmark", instance="b"}', values: 3x5 stale _x2 0 3x30}
      - {series: 'hourmark_cluster_replicas_wanted{job="hourmark", instance="b"}', values: 3x5 stale _x2 0 3x30}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="b", member="a", member_id="1"}', values: 1x1 0x3 stale _x3 1x30}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="b", member="b", member_id="2"}', values: 1x5 stale _x3 1x30}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="b", member="c", member_id="3"}', values: 1x5 stale _x3 0x3 1x26}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="b", partition="0"}', values: 1x1 0 1x2 stale _x3 1x30}
      - {series: 'hourmark_partition_replicas_in_sync{job="hourmark", instance="b", partition="0"}', values: 3x1 0 2x2 stale _x3 2x4 3x25}
      - {series: 'hourmark_node_version{job="hourmark", instance="b", version="1.0.0"}', values: 1x5 stale}
      - {series: 'hourmark_node_version{job="hourmark", instance="b", version="1.1.0"}', values: _x9 1x300}
      - {series: 'up{job="hourmark", instance="c"}', values: 1x9 0x2 1x27}
      - {series: 'hourmark_node_ready{job="hourmark", instance="c"}', values: 1x9 stale _x2 0 1x26}
      - {series: 'hourmark_cluster_members{job="hourmark", instance="c"}', values: 3x9 stale _x2 0 3x26}
      - {series: 'hourmark_cluster_replicas_wanted{job="hourmark", instance="c"}', values: 3x9 stale _x2 0 3x26}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="c", member="a", member_id="1"}', values: 1x1 0x3 1x3 stale _x3 1x26}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="c", member="b", member_id="2"}', values: 1x5 0x3 stale _x3 1x26}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="c", member="c", member_id="3"}', values: 1x9 stale _x3 1x26}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="c", partition="0"}', values: 1x1 0 1x6 stale _x3 1x26}
      - {series: 'hourmark_partition_replicas_in_sync{job="hourmark", instance="c", partition="0"}', values: 3x1 0 2x6 stale _x3 2 3x25}
      - {series: 'hourmark_node_version{job="hourmark", instance="c", version="1.0.0"}', values: 1x9 stale}
      - {series: 'hourmark_node_version{job="hourmark", instance="c", version="1.1.0"}', values: _x13 1x300}
    promql_expr_test:
      - expr: &fired count without (alertstate, severity) (max_over_time(ALERTS{alertstate="firing"}[1w]))
        eval_time: 40m
        exp_samples: []

  - name: a dead node is reported once, not once per survivor or partition
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x40}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x40}
      - {series: 'up{job="hourmark", instance="c"}', values: 1 0x39}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="a", member="a", member_id="1"}', values: 1x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="a", member="b", member_id="2"}', values: 1x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="a", member="c", member_id="3"}', values: 1 0x39}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="b", member="a", member_id="1"}', values: 1x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="b", member="b", member_id="2"}', values: 1x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="b", member="c", member_id="3"}', values: 1 0x39}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="c", member="c", member_id="3"}', values: 1 stale}
      - {series: 'hourmark_cluster_replicas_wanted{job="hourmark", instance="a"}', values: 3x40}
      - {series: 'hourmark_cluster_replicas_wanted{job="hourmark", instance="b"}', values: 3x40}
      - {series: 'hourmark_partition_replicas_in_sync{job="hourmark", instance="a", partition="0"}', values: 3 2x39}
      - {series: 'hourmark_partition_replicas_in_sync{job="hourmark", instance="a", partition="1"}', values: 3 2x39}
      - {series: 'hourmark_partition_replicas_in_sync{job="hourmark", instance="b", partition="0"}', values: 3 2x39}
      - {series: 'hourmark_partition_replicas_in_sync{job="hourmark", instance="b", partition="1"}', values: 3 2x39}
    promql_expr_test:
      - expr: *fired
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="HourmarkNodeDown", job="hourmark", member="c", member_id="3"}', value: 1}
          - {labels: '{alertname="HourmarkScrapeFailed", job="hourmark", instance="c"}', value: 1}
          - {labels: '{alertname="HourmarkTooFewReplicas", job="hourmark"}', value: 1}

  - name: a disconnected former leader is reported, and its view of the cluster is ignored
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x40}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x40}
      - {series: 'up{job="hourmark", instance="c"}', values: 1x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="a", member="a", member_id="1"}', values: 1x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="a", member="b", member_id="2"}', values: 1x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="a", member="c", member_id="3"}', values: 0x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="b", member="a", member_id="1"}', values: 1x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="b", member="b", member_id="2"}', values: 1x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="b", member="c", member_id="3"}', values: 0x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="c", member="a", member_id="1"}', values: 0x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="c", member="b", member_id="2"}', values: 0x40}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="c", member="c", member_id="3"}', values: 1x40}
      - {series: 'hourmark_node_ready{job="hourmark", instance="a"}', values: 1x40}
      - {series: 'hourmark_node_ready{job="hourmark", instance="c"}', values: 0x40}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="a", partition="0"}', values: 1x40}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="c", partition="0"}', values: 0x40}
      - {series: 'hourmark_partition_is_leader{job="hourmark", instance="a", partition="0"}', values: 1x40}
      - {series: 'hourmark_partition_is_leader{job="hourmark", instance="c", partition="0"}', values: 1x40}
      - {series: 'hourmark_partition_lag_seconds{job="hourmark", instance="a", partition="0"}', values: 1x40}
      - {series: 'hourmark_partition_lag_seconds{job="hourmark", instance="c", partition="0"}', values: 0+60x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="HourmarkNodeDown", job="hourmark", member="c", member_id="3"}', value: 1}
          - {labels: '{alertname="HourmarkNodeNotReady", job="hourmark", instance="c"}', value: 1}

  - name: the metadata has no leader only if no node sees one
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x40}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x40}
      - {series: 'hourmark_cluster_members{job="hourmark", instance="a"}', values: 5x40}
      - {series: 'hourmark_cluster_members{job="hourmark", instance="b"}', values: 5x40}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="a", partition="0"}', values: 1x40}
      - {series: 'hourmark_node_warning{job="hourmark", instance="a", code="metadata_unavailable"}', values: 1x40}
      - {series: 'hourmark_node_warning{job="hourmark", instance="b", code="metadata_unavailable"}', values: _x20 1x20}
    promql_expr_test:
      - expr: *fired
        eval_time: 19m
        exp_samples: []
      - expr: *fired
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="HourmarkNoMetadataLeader", job="hourmark"}', value: 1}

  - name: one node that sees no leader of the metadata does not speak for the cluster
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x40}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x40}
      - {series: 'hourmark_cluster_members{job="hourmark", instance="a"}', values: 2x40}
      - {series: 'hourmark_cluster_members{job="hourmark", instance="b"}', values: 2x40}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="a", partition="0"}', values: 1x40}
      - {series: 'hourmark_node_warning{job="hourmark", instance="a", code="metadata_unavailable"}', values: 1x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 40m
        exp_samples: []

  - name: partitions without a leader raise one alert, not one per node that is not ready
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x40}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x40}
      - {series: 'hourmark_node_ready{job="hourmark", instance="a"}', values: 0x40}
      - {series: 'hourmark_node_ready{job="hourmark", instance="b"}', values: 0x40}
      - {series: 'hourmark_cluster_replicas_wanted{job="hourmark", instance="a"}', values: 3x40}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="a", partition="0"}', values: 0x40}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="a", partition="1"}', values: 0x40}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="b", partition="0"}', values: 0x40}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="b", partition="1"}', values: 0x40}
      - {series: 'hourmark_partition_replicas_in_sync{job="hourmark", instance="a", partition="0"}', values: 0x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="HourmarkNoLeader", job="hourmark"}', value: 1}
    alert_rule_test:
      - alertname: HourmarkNoLeader
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: hourmark, severity: critical}
            exp_annotations:
              summary: "hourmark rejects writes: 2 partition(s) have no leader with a majority"
              description: "A partition has no leader with a majority."
              runbook: docs/operations/runbook.md#the-cluster-has-no-majority

  - name: a node that only Prometheus cannot reach is not reported as down
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x10}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x10}
      - {series: 'up{job="hourmark", instance="c"}', values: 0x10}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="a", member="c", member_id="3"}', values: 1x10}
      - {series: 'hourmark_cluster_member_alive{job="hourmark", instance="b", member="c", member_id="3"}', values: 1x10}
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HourmarkScrapeFailed", job="hourmark", instance="c"}', value: 1}

  - name: no node can be scraped
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 0x10}
      - {series: 'up{job="hourmark", instance="b"}', values: 0x10}
      - {series: 'up{job="hourmark", instance="c"}', values: 0x10}
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HourmarkClusterDown", job="hourmark"}', value: 1}

  - name: the job has no targets
    interval: 1m
    input_series: []
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HourmarkClusterDown", job="hourmark"}', value: 1}

  - name: no node finishes starting
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x4}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x4}
      - {series: 'hourmark_cluster_members{job="hourmark", instance="a"}', values: 0x4}
      - {series: 'hourmark_cluster_members{job="hourmark", instance="b"}', values: 0x4}
    promql_expr_test:
      - expr: *fired
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="HourmarkClusterDown", job="hourmark"}', value: 1}

  - name: a single node restarts, and needs only one replica
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1 0 1x40}
      - {series: 'hourmark_cluster_members{job="hourmark", instance="a"}', values: 1 stale 0 1x39}
      - {series: 'hourmark_cluster_replicas_wanted{job="hourmark", instance="a"}', values: 1 stale 0 1x39}
      - {series: 'hourmark_partition_replicas_in_sync{job="hourmark", instance="a", partition="0"}', values: 1 stale _ 1x39}
    promql_expr_test:
      - expr: *fired
        eval_time: 40m
        exp_samples: []

  - name: a job for app metrics is ignored
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x10}
      - {series: 'up{job="hourmark-apps", instance="balancer"}', values: 1x10}
      - {series: 'hourmark_node_ready{job="hourmark-apps", instance="balancer"}', values: 0x10}
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples: []

  - name: lag is reported although the leadership moves
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x7}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x7}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="a", partition="0"}', values: 1x7}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="b", partition="0"}', values: 1x7}
      - {series: 'hourmark_partition_is_leader{job="hourmark", instance="a", partition="0"}', values: 1x3 0x3}
      - {series: 'hourmark_partition_is_leader{job="hourmark", instance="b", partition="0"}', values: 0x3 1x3}
      - {series: 'hourmark_partition_lag_seconds{job="hourmark", instance="a", partition="0"}', values: 90x7}
      - {series: 'hourmark_partition_lag_seconds{job="hourmark", instance="b", partition="0"}', values: 90x7}
    promql_expr_test:
      - expr: *fired
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="HourmarkAggregationLag", job="hourmark"}', value: 1}

  - name: short lag is quiet
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x20}
      - {series: 'hourmark_partition_has_leader{job="hourmark", instance="a", partition="0"}', values: 1x20}
      - {series: 'hourmark_partition_is_leader{job="hourmark", instance="a", partition="0"}', values: 1x20}
      - {series: 'hourmark_partition_lag_seconds{job="hourmark", instance="a", partition="0"}', values: 2 90x3 2x15}
    promql_expr_test:
      - expr: *fired
        eval_time: 20m
        exp_samples: []

  - name: a quarantined entry is reported until it is replayed, and the next one is reported again
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x1600}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x1600}
      - {series: 'hourmark_partition_quarantined{job="hourmark", instance="a", partition="0"}', values: 0x9 1x1449 0x39 1x100}
      - {series: 'hourmark_partition_quarantined{job="hourmark", instance="b", partition="0"}', values: 0x9 1x1449 0x39 1x100}
      - {series: 'hourmark_partition_quarantined{job="hourmark", instance="a", partition="1"}', values: 0x1600}
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HourmarkQuarantine", job="hourmark"}', value: 1}
      - {expr: ALERTS, eval_time: 24h30m, exp_samples: []}
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 25h
        exp_samples:
          - {labels: '{alertname="HourmarkQuarantine", job="hourmark"}', value: 1}

  - name: no quarantined entries
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x10}
      - {series: 'hourmark_partition_quarantined{job="hourmark", instance="a", partition="0"}', values: 0x10}
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples: []

  - name: damaged files that only one node repairs
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x30}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x30}
      - {series: 'hourmark_store_damaged_files{job="hourmark", instance="a"}', values: 1x30}
      - {series: 'hourmark_store_damaged_files{job="hourmark", instance="b"}', values: 1x5 0x24}
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="HourmarkDamagedFiles", job="hourmark", instance="a"}', value: 1}

  - name: damaged files that are repaired soon
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x30}
      - {series: 'hourmark_store_damaged_files{job="hourmark", instance="a"}', values: 1x5 0x24}
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples: []

  - name: lasting rejections
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x30}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x30}
      - {series: 'hourmark_ingest_requests_total{job="hourmark", instance="a"}', values: 0+1000x30}
      - {series: 'hourmark_ingest_refused_total{job="hourmark", instance="a"}', values: 0+20x30}
      - {series: 'hourmark_ingest_events_accepted_total{job="hourmark", instance="a"}', values: 0+1000x30}
      - {series: 'hourmark_ingest_events_rejected_total{job="hourmark", instance="a"}', values: 0+20x30}
      - {series: 'hourmark_ingest_requests_total{job="hourmark", instance="b"}', values: 0+1000x30}
      - {series: 'hourmark_ingest_refused_total{job="hourmark", instance="b"}', values: 0+20x30}
      - {series: 'hourmark_ingest_events_accepted_total{job="hourmark", instance="b"}', values: 0+1000x30}
      - {series: 'hourmark_ingest_events_rejected_total{job="hourmark", instance="b"}', values: 0+20x30}
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="HourmarkWritesRejected", job="hourmark"}', value: 1}
          - {labels: '{alertname="HourmarkInvalidEvents", job="hourmark"}', value: 1}

  - name: one lost export is reported, also if it is the first with its cause
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x30}
      - {series: 'hourmark_otlp_exports_rejected_total{job="hourmark", instance="a", cause="too_large", retryable="false"}', values: 0x24 1x5}
      - {series: 'hourmark_otlp_exports_rejected_total{job="hourmark", instance="a", cause="unknown_key", retryable="false"}', values: _x25 1x5}
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="HourmarkSpansLost", job="hourmark", cause="too_large"}', value: 1}
          - {labels: '{alertname="HourmarkSpansLost", job="hourmark", cause="unknown_key"}', value: 1}

  - name: exports that are retried are quiet
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x30}
      - {series: 'hourmark_otlp_exports_rejected_total{job="hourmark", instance="a", cause="too_large", retryable="false"}', values: 0x30}
      - {series: 'hourmark_otlp_exports_rejected_total{job="hourmark", instance="a", cause="overloaded", retryable="true"}', values: 0+1x30}
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples: []

  - name: rare rejections and a burst are quiet
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x30}
      - {series: 'hourmark_ingest_requests_total{job="hourmark", instance="a"}', values: 0+1000x30}
      - {series: 'hourmark_ingest_refused_total{job="hourmark", instance="a"}', values: 0+5x9 900+5x20}
      - {series: 'hourmark_ingest_events_accepted_total{job="hourmark", instance="a"}', values: 0+1000x30}
      - {series: 'hourmark_ingest_events_rejected_total{job="hourmark", instance="a"}', values: 0+5x9 900+5x20}
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples: []

  - name: a failing receiver is reported although the evaluator moves to another node
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x12}
      - {series: 'hourmark_node_receivers_failing{job="hourmark", instance="a"}', values: 1x5 0x6}
      - {series: 'hourmark_node_receivers_failing{job="hourmark", instance="b"}', values: 0x5 1x6}
    promql_expr_test:
      - expr: *fired
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="HourmarkNotificationsFailing", job="hourmark"}', value: 1}

  - name: a receiver that fails briefly is not reported
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x12}
      - {series: 'hourmark_node_receivers_failing{job="hourmark", instance="a"}', values: 1x5 0x6}
    promql_expr_test:
      - expr: *fired
        eval_time: 12m
        exp_samples: []

  - name: a stopped source is reported although it moves to another node
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x12}
      - {series: 'hourmark_source_running{job="hourmark", instance="a", source="shop"}', values: 0x5 stale}
      - {series: 'hourmark_source_paused{job="hourmark", instance="a", source="shop"}', values: 0x5 stale}
      - {series: 'hourmark_source_running{job="hourmark", instance="b", source="shop"}', values: _x6 0x6}
      - {series: 'hourmark_source_paused{job="hourmark", instance="b", source="shop"}', values: _x6 0x6}
    promql_expr_test:
      - expr: *fired
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="HourmarkSourceNotRunning", job="hourmark", source="shop"}', value: 1}

  - name: a paused source, or one that retries while a broker restarts, is quiet
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x20}
      - {series: 'hourmark_source_running{job="hourmark", instance="a", source="paused"}', values: 0x20}
      - {series: 'hourmark_source_paused{job="hourmark", instance="a", source="paused"}', values: 1x20}
      - {series: 'hourmark_source_running{job="hourmark", instance="a", source="shop"}', values: 1 0x5 1x13}
      - {series: 'hourmark_source_paused{job="hourmark", instance="a", source="shop"}', values: 0x20}
    promql_expr_test:
      - expr: *fired
        eval_time: 20m
        exp_samples: []

  - name: an unfinished upgrade
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x250}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x250}
      - {series: 'up{job="hourmark", instance="c"}', values: 1x250}
      - {series: 'hourmark_node_version{job="hourmark", instance="a", version="1.1.0"}', values: 1x250}
      - {series: 'hourmark_node_version{job="hourmark", instance="b", version="1.0.0"}', values: 1x250}
      - {series: 'hourmark_node_version{job="hourmark", instance="c", version="1.0.0"}', values: 1x250}
    promql_expr_test:
      - expr: *fired
        eval_time: 250m
        exp_samples:
          - {labels: '{alertname="HourmarkMixedVersions", job="hourmark"}', value: 1}

  - name: a finished upgrade is quiet
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x250}
      - {series: 'up{job="hourmark", instance="b"}', values: 1x250}
      - {series: 'hourmark_node_version{job="hourmark", instance="a", version="1.1.0"}', values: 1x250}
      - {series: 'hourmark_node_version{job="hourmark", instance="b", version="1.0.0"}', values: 1x120 stale}
      - {series: 'hourmark_node_version{job="hourmark", instance="b", version="1.1.0"}', values: _x121 1x129}
    promql_expr_test:
      - expr: *fired
        eval_time: 250m
        exp_samples: []

  - name: disks without room for the log (a), a compaction (b) or anything (c)
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x40}
      - {series: 'hourmark_disk_free_bytes{job="hourmark", instance="a"}', values: 1e9x40}
      - {series: 'hourmark_disk_bytes{job="hourmark", instance="a"}', values: 2e8x40}
      - {series: 'hourmark_log_bytes{job="hourmark", instance="a"}', values: 1e8x40}
      - {series: 'hourmark_disk_free_bytes{job="hourmark", instance="b"}', values: 5e9x40}
      - {series: 'hourmark_disk_bytes{job="hourmark", instance="b"}', values: 3e9x40}
      - {series: 'hourmark_log_bytes{job="hourmark", instance="b"}', values: 1e8x40}
      - {series: 'hourmark_disk_free_bytes{job="hourmark", instance="c"}', values: 1e8x40}
      - {series: 'hourmark_disk_bytes{job="hourmark", instance="c"}', values: 2e8x40}
      - {series: 'hourmark_log_bytes{job="hourmark", instance="c"}', values: 1e8x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="HourmarkDiskLow", job="hourmark", instance="a"}', value: 1}
          - {labels: '{alertname="HourmarkDiskLow", job="hourmark", instance="b"}', value: 1}
          - {labels: '{alertname="HourmarkDiskLow", job="hourmark", instance="c"}', value: 1}
          - {labels: '{alertname="HourmarkDiskAlmostFull", job="hourmark", instance="c"}', value: 1}

  - name: a disk of the recommended size is quiet, also during a compaction
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x40}
      - {series: 'hourmark_disk_free_bytes{job="hourmark", instance="a"}', values: 8e9x9 6e9x9 8e9x20}
      - {series: 'hourmark_disk_bytes{job="hourmark", instance="a"}', values: 3e9x9 5e9x9 3e9x20}
      - {series: 'hourmark_log_bytes{job="hourmark", instance="a"}', values: 1e8x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 40m
        exp_samples: []

  - name: certificates that expire in 11 days (a, b) or have expired (c) raise one alert per node
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x5}
      - {series: 'hourmark_access_http_certificate_expiry_seconds{job="hourmark", instance="a"}', values: 1e6x5}
      - {series: 'hourmark_access_cluster_certificate_expiry_seconds{job="hourmark", instance="a"}', values: 1e6x5}
      - {series: 'hourmark_access_http_certificate_expiry_seconds{job="hourmark", instance="b"}', values: 1e7x5}
      - {series: 'hourmark_access_cluster_certificate_expiry_seconds{job="hourmark", instance="b"}', values: 1e6x5}
      - {series: 'hourmark_access_http_certificate_expiry_seconds{job="hourmark", instance="c"}', values: _x2 60x3}
      - {series: 'hourmark_access_cluster_certificate_expiry_seconds{job="hourmark", instance="c"}', values: 0x5}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HourmarkCertificateExpiring", job="hourmark", instance="a"}', value: 1}
          - {labels: '{alertname="HourmarkCertificateExpiring", job="hourmark", instance="b"}', value: 1}
          - {labels: '{alertname="HourmarkCertificateExpiring", job="hourmark", instance="c"}', value: 1}

  - name: a certificate that lasts, or none, is quiet
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x5}
      - {series: 'hourmark_access_http_certificate_expiry_seconds{job="hourmark", instance="a"}', values: 1e7x5}
      - {series: 'hourmark_access_cluster_certificate_expiry_seconds{job="hourmark", instance="a"}', values: 1e7x5}
      - {series: 'hourmark_access_http_certificate_expiry_seconds{job="hourmark", instance="b"}', values: 0x5}
      - {series: 'hourmark_access_cluster_certificate_expiry_seconds{job="hourmark", instance="b"}', values: 0x5}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples: []

  - name: certificates for one hour are quiet if they are renewed after 40 minutes
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x60}
      - {series: 'hourmark_access_http_certificate_expiry_seconds{job="hourmark", instance="a"}', values: 3600x40 6000x19}
      - {series: 'hourmark_access_http_certificate_lifetime_seconds{job="hourmark", instance="a"}', values: 3600x60}
      - {series: 'hourmark_access_cluster_certificate_expiry_seconds{job="hourmark", instance="a"}', values: 3600x40 6000x19}
      - {series: 'hourmark_access_cluster_certificate_lifetime_seconds{job="hourmark", instance="a"}', values: 3600x60}
    promql_expr_test:
      - expr: *fired
        eval_time: 60m
        exp_samples: []

  - name: a certificate for one hour that is not renewed (a, b) fires after 45 minutes, and one for a year (c) 14 days before its end
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x60}
      - {series: 'hourmark_access_http_certificate_expiry_seconds{job="hourmark", instance="a"}', values: 3600x60}
      - {series: 'hourmark_access_http_certificate_lifetime_seconds{job="hourmark", instance="a"}', values: 3600x60}
      - {series: 'hourmark_access_cluster_certificate_expiry_seconds{job="hourmark", instance="b"}', values: 3600x60}
      - {series: 'hourmark_access_cluster_certificate_lifetime_seconds{job="hourmark", instance="b"}', values: 3600x60}
      - {series: 'hourmark_access_http_certificate_expiry_seconds{job="hourmark", instance="c"}', values: 1212270x60}
      - {series: 'hourmark_access_http_certificate_lifetime_seconds{job="hourmark", instance="c"}', values: 31536000x60}
    promql_expr_test:
      - expr: *fired
        eval_time: 44m
        exp_samples: []
      - expr: *fired
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="HourmarkCertificateExpiring", job="hourmark", instance="a"}', value: 1}
          - {labels: '{alertname="HourmarkCertificateExpiring", job="hourmark", instance="b"}', value: 1}
          - {labels: '{alertname="HourmarkCertificateExpiring", job="hourmark", instance="c"}', value: 1}

  - name: a lasting overload names its resource
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x30}
      - {series: 'hourmark_node_overload_total{job="hourmark", instance="a", resource="query_memory"}', values: 0+10x30}
      - {series: 'hourmark_node_overload_total{job="hourmark", instance="a", resource="write_memory"}', values: 0x30}
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="HourmarkOverloaded", job="hourmark", instance="a", resource="query_memory"}', value: 1}

  - name: a burst of overload, or a rare one, is quiet
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x30}
      - {series: 'hourmark_node_overload_total{job="hourmark", instance="a", resource="query_memory"}', values: 0x4 5000x25}
      - {series: 'hourmark_node_overload_total{job="hourmark", instance="a", resource="exports"}', values: 0x3 1x3 2x3 3x3 4x3 5x3 6x3 7x2}
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples: []

  - name: connections are compared with the node's own limit
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x20}
      - {series: 'hourmark_http_connections{job="hourmark", instance="a"}', values: 350x20}
      - {series: 'hourmark_http_connections_max{job="hourmark", instance="a"}', values: 384x20}
      - {series: 'hourmark_http_connections{job="hourmark", instance="b"}', values: 350x20}
      - {series: 'hourmark_http_connections_max{job="hourmark", instance="b"}', values: 4096x20}
    promql_expr_test:
      - expr: *fired
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HourmarkConnectionsNearLimit", job="hourmark", instance="a"}', value: 1}

  - name: a short peak of connections is quiet
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x20}
      - {series: 'hourmark_http_connections{job="hourmark", instance="a"}', values: 2000 4000x9 2000x9}
      - {series: 'hourmark_http_connections_max{job="hourmark", instance="a"}', values: 4096x20}
    promql_expr_test:
      - expr: *fired
        eval_time: 20m
        exp_samples: []

  - name: unprotected ports raise one alert per node
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x20}
      - {series: 'hourmark_access_http_exposed{job="hourmark", instance="a"}', values: 1x20}
      - {series: 'hourmark_access_cluster_exposed{job="hourmark", instance="a"}', values: 1x20}
      - {series: 'hourmark_access_http_exposed{job="hourmark", instance="b"}', values: 0x20}
      - {series: 'hourmark_access_cluster_exposed{job="hourmark", instance="b"}', values: 1x20}
    promql_expr_test:
      - expr: *fired
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HourmarkPortExposed", job="hourmark", instance="a"}', value: 1}
          - {labels: '{alertname="HourmarkPortExposed", job="hourmark", instance="b"}', value: 1}

  - name: a new cluster that gets its first admin key soon is quiet
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x20}
      - {series: 'hourmark_access_http_exposed{job="hourmark", instance="a"}', values: 1x9 0x10}
      - {series: 'hourmark_access_cluster_exposed{job="hourmark", instance="a"}', values: 0x20}
    promql_expr_test:
      - expr: *fired
        eval_time: 20m
        exp_samples: []

  - name: a missed daily backup raises one alert
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x1620}
      - {series: 'hourmark_backup_last_success_timestamp_seconds{job="hourmark", instance="a"}', values: 0 60x1619}
      - {series: 'hourmark_backup_last_success_timestamp_seconds{job="hourmark", instance="b"}', values: 0 60x1619}
    promql_expr_test:
      - expr: *fired
        eval_time: 27h
        exp_samples:
          - {labels: '{alertname="HourmarkBackupTooOld", job="hourmark"}', value: 1}

  - name: daily backups are quiet, also if a disconnected node has missed the last one
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x1620}
      - {series: 'hourmark_backup_last_success_timestamp_seconds{job="hourmark", instance="a"}', values: 0 60x1449 86460x169}
      - {series: 'hourmark_backup_last_success_timestamp_seconds{job="hourmark", instance="b"}', values: 0 60x1619}
    promql_expr_test:
      - expr: *fired
        eval_time: 27h
        exp_samples: []

  - name: a cluster without backups is quiet
    interval: 1m
    input_series:
      - {series: 'up{job="hourmark", instance="a"}', values: 1x1620}
      - {series: 'hourmark_backup_last_success_timestamp_seconds{job="hourmark", instance="a"}', values: 0x1620}
      - {series: 'hourmark_backup_last_success_timestamp_seconds{job="hourmark", instance="b"}', values: 0x1620}
    promql_expr_test:
      - expr: *fired
        eval_time: 27h
        exp_samples: []
