# Prometheus alert rules for a Hourmark cluster. See docs/operations/monitoring.md.
#
# The rules expect one job named "hourmark" that scrapes every node directly. They select that job by name, because a job that scrapes
# app metrics through a load balancer receives the nodes' own metrics too.
groups:
  # Every node reports the state of the whole cluster. These rules combine the reports, so that one problem raises one alert.
  - name: hourmark-cluster
    rules:
      # A node that is still starting reports 0 members.
      - alert: HourmarkClusterDown
        expr: |
          max by (job) (up{job="hourmark"}) == 0
          or max by (job) (hourmark_cluster_members{job="hourmark"}) == 0
          or absent(up{job="hourmark"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape any running node of {{ $labels.job }}"
          description: "No node can be scraped, or none has finished starting."
          runbook: docs/operations/runbook.md#prometheus-cannot-scrape-a-node

      # A disconnected node sees no leader, so this rule fires only if no node sees one.
      - alert: HourmarkNoLeader
        expr: count by (job) (max by (job, partition) (hourmark_partition_has_leader{job="hourmark"}) == 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} rejects writes: {{ $value }} partition(s) have no leader with a majority"
          description: "A partition has no leader with a majority."
          runbook: docs/operations/runbook.md#the-cluster-has-no-majority

      # Queries and writes other than OTLP continue without the metadata. If partitions have no leader either, HourmarkNoLeader reports the outage.
      - alert: HourmarkNoMetadataLeader
        expr: |
          count by (job) (hourmark_node_warning{job="hourmark", code="metadata_unavailable"})
          == count by (job) (hourmark_cluster_members{job="hourmark"} > 0)
          unless on (job) max by (job, partition) (hourmark_partition_has_leader{job="hourmark"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The metadata of {{ $labels.job }} has no leader with a majority, so backups and the checks for incidents have stopped"
          description: "The metadata group has no leader with a majority, but all partitions have one."
          runbook: docs/operations/runbook.md#the-metadata-has-no-majority

      # A disconnected node reports itself as alive and all others as down, so the majority of the reports decides.
      - alert: HourmarkNodeDown
        expr: avg by (job, member, member_id) (hourmark_cluster_member_alive{job="hourmark"}) < 0.5
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.member }} (node {{ $labels.member_id }}) is down or disconnected from the other nodes"
          description: "Most of the scraped nodes do not hear from the node."
          runbook: docs/operations/runbook.md#a-node-is-down

      # A replica is missing throughout a rolling restart, so this rule waits longer. A count of 0 means that there is no leader.
      - alert: HourmarkTooFewReplicas
        expr: |
          count by (job) (
            (max by (job, partition) (hourmark_partition_replicas_in_sync{job="hourmark"}) > 0)
            < on (job) group_left max by (job) (hourmark_cluster_replicas_wanted{job="hourmark"})
          )
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partition(s) of {{ $labels.job }} have too few replicas in sync"
          description: "A replica is missing or behind."
          runbook: docs/operations/runbook.md#too-few-replicas-are-in-sync

      # Only a leader with a majority aggregates. On a disconnected node, the lag grows although the cluster is up to date.
      - alert: HourmarkAggregationLag
        expr: |
          max by (job) (
            hourmark_partition_lag_seconds{job="hourmark"}
            and hourmark_partition_is_leader{job="hourmark"} == 1
            and hourmark_partition_has_leader{job="hourmark"} == 1
          ) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Aggregation in {{ $labels.job }} is {{ $value | humanizeDuration }} behind"
          description: "Aggregation is more than a minute behind."
          runbook: docs/operations/runbook.md#aggregation-is-behind

      - alert: HourmarkQuarantine
        expr: count by (job) (max by (job, partition) (hourmark_partition_quarantined{job="hourmark"}) > 0)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has quarantined acknowledged events, so queries do not include them"
          description: "An entry is quarantined."
          runbook: docs/operations/runbook.md#entries-are-quarantined

      - alert: HourmarkWritesRejected
        expr: |
          sum by (job) (rate(hourmark_ingest_refused_total{job="hourmark"}[5m]))
          / sum by (job) (rate(hourmark_ingest_requests_total{job="hourmark"}[5m])) > 0.01
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} rejects {{ $value | humanizePercentage }} of write requests with 429 or 503"
          description: "More than 1% of write requests get `429` or `503`."
          runbook: docs/operations/runbook.md#writes-get-429-or-503

      - alert: HourmarkInvalidEvents
        expr: |
          sum by (job) (rate(hourmark_ingest_events_rejected_total{job="hourmark"}[5m]))
          > 0.01 * sum by (job) (rate(hourmark_ingest_events_accepted_total{job="hourmark"}[5m]))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} rejects more than 1% of events as invalid"
          description: "More than 1% of events are invalid."
          runbook: docs/operations/runbook.md#events-are-missing

      # A series appears with its first rejection, which `increase` does not see.
      - alert: HourmarkSpansLost
        expr: |
          sum by (job, cause) (
            hourmark_otlp_exports_rejected_total{job="hourmark", retryable="false"}
              unless hourmark_otlp_exports_rejected_total{job="hourmark"} offset 15m
            or increase(hourmark_otlp_exports_rejected_total{job="hourmark", retryable="false"}[15m])
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has rejected OTLP exports with {{ $labels.cause }}, and their senders do not retry"
          description: "An OTLP export has been rejected in the last 15 minutes, and its sender does not retry."
          runbook: docs/operations/runbook.md#spans-are-lost

      # A source moves between nodes, and only its current node reports it.
      - alert: HourmarkSourceNotRunning
        expr: max by (job, source) (hourmark_source_running{job="hourmark"} + hourmark_source_paused{job="hourmark"}) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The source {{ $labels.source }} of {{ $labels.job }} is not reading"
          description: "A source is neither running nor paused. Each source has its own alert."
          runbook: docs/operations/runbook.md#a-source-is-not-running

      - alert: HourmarkNotificationsFailing
        expr: max by (job) (hourmark_node_receivers_failing{job="hourmark"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} cannot deliver notifications to {{ $value }} of its receivers"
          description: "Deliveries to a receiver fail."
          runbook: docs/operations/runbook.md#notifications-are-not-delivered

      # The threshold suits daily backups. A cluster that has never been backed up reports 0; remove "> 0" to alert on that too.
      - alert: HourmarkBackupTooOld
        expr: time() - (max by (job) (hourmark_backup_last_success_timestamp_seconds{job="hourmark"}) > 0) > 26 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: "The last successful backup is older than 26 hours. A cluster that has never had one raises no alert."
          runbook: docs/operations/runbook.md#the-last-backup-is-too-old

      - alert: HourmarkMixedVersions
        expr: count by (job) (group by (job, version) (hourmark_node_version{job="hourmark"})) > 1
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.job }} run {{ $value }} different versions"
          description: "The nodes run different versions."
          runbook: docs/operations/runbook.md#nodes-run-different-versions

  - name: hourmark-node
    rules:
      # If no node can be scraped, HourmarkClusterDown fires instead.
      - alert: HourmarkScrapeFailed
        expr: up{job="hourmark"} == 0 and on (job) up{job="hourmark"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          description: "Prometheus can scrape other nodes, but not this node."
          runbook: docs/operations/runbook.md#prometheus-cannot-scrape-a-node

      # No node is ready while a partition has no leader, and HourmarkNoLeader reports that once.
      - alert: HourmarkNodeNotReady
        expr: |
          hourmark_node_ready{job="hourmark"} == 0
          unless on (job) max by (job, partition) (hourmark_partition_has_leader{job="hourmark"}) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running, but is not ready to serve reads and writes"
          description: "`/readyz` fails, although every partition has a leader."
          runbook: docs/operations/runbook.md#a-node-is-not-ready

      # By default, the write-ahead log can grow to 2 GiB. Compaction needs up to twice the size of the store.
      - alert: HourmarkDiskLow
        expr: |
          hourmark_disk_free_bytes{job="hourmark"}
          < clamp_min(2 * (hourmark_disk_bytes{job="hourmark"} - hourmark_log_bytes{job="hourmark"}), 2 * 1024^3)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space, too little for its log or a compaction"
          description: "Free space is below 2 GiB, or below twice the size of the store."
          runbook: docs/operations/runbook.md#a-disk-is-full

      - alert: HourmarkDiskAlmostFull
        expr: hourmark_disk_free_bytes{job="hourmark"} < 512 * 1024^2
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has only {{ $value | humanize1024 }}B of free disk space"
          description: "Free space is below 512 MiB."
          runbook: docs/operations/runbook.md#a-disk-is-full

      - alert: HourmarkDamagedFiles
        expr: hourmark_store_damaged_files{job="hourmark"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has damaged files that it could not repair"
          description: "A node has damaged files that it could not repair."
          runbook: docs/operations/runbook.md#a-file-is-damaged

      # A port without a certificate reports 0. Automatic renewals usually begin when a third of the lifetime is left, so the rule waits
      # for the last quarter. If a node reports no lifetime, only the 14 days count.
      - alert: HourmarkCertificateExpiring
        expr: |
          (hourmark_access_http_certificate_expiry_seconds{job="hourmark"} > 0) - time() < 14 * 86400
            unless hourmark_access_http_certificate_expiry_seconds{job="hourmark"} - time()
              > hourmark_access_http_certificate_lifetime_seconds{job="hourmark"} / 4
          or (hourmark_access_cluster_certificate_expiry_seconds{job="hourmark"} > 0) - time() < 14 * 86400
            unless hourmark_access_cluster_certificate_expiry_seconds{job="hourmark"} - time()
              > hourmark_access_cluster_certificate_lifetime_seconds{job="hourmark"} / 4
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} has expired or expires soon"
          description: "A certificate of the node is in the last quarter of its lifetime, and expires within 14 days."
          runbook: docs/operations/runbook.md#a-certificate-is-expiring

      # Clients retry after a short overload, so only one that lasts is reported.
      - alert: HourmarkOverloaded
        expr: rate(hourmark_node_overload_total{job="hourmark"}[5m]) * 60 > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects or delays requests, because the resource {{ $labels.resource }} is used up"
          description: "A resource is used up more than once a minute. Each resource has its own alert."
          runbook: docs/operations/runbook.md#a-node-is-overloaded

      - alert: HourmarkConnectionsNearLimit
        expr: hourmark_http_connections{job="hourmark"} / hourmark_http_connections_max{job="hourmark"} > 0.8
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its HTTP connections"
          description: "More than 80% of the node's HTTP connections are open."
          runbook: docs/operations/runbook.md#connections-are-rejected

      # Delete this rule if you trust the network.
      - alert: HourmarkPortExposed
        expr: hourmark_access_http_exposed{job="hourmark"} + hourmark_access_cluster_exposed{job="hourmark"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a port that anyone on the network can use"
          description: "A port is reachable from the network without authentication."
          runbook: docs/operations/runbook.md#a-port-is-unprotected
