# Alert rules for the apps that send events to Hourmark. See docs/guides/alerting.md.
#
# Run them with an evaluator that queries Hourmark's Prometheus API, such as vmalert. Prometheus cannot run them, because it evaluates
# rules only on data that it has scraped. For alerts on Hourmark itself, see prometheus-alerts.yml.
groups:
  - name: apps
    interval: 1m
    rules:
      # Events without an outcome count neither as successes nor as failures.
      - alert: AppErrorRateHigh
        expr: |
          sum by (app_id) (rate(hourmark_requests_total{outcome="error"}[5m]))
            / sum by (app_id) (rate(hourmark_requests_total{outcome!="unknown"}[5m])) > 0.05
          and sum by (app_id) (increase(hourmark_requests_total{outcome="error"}[5m])) >= 10
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.app_id }}: {{ $value | humanizePercentage }} of the requests of the last 5 minutes failed"
          description: "More than 5% of the requests failed in the last 5 minutes."

      - alert: AppLatencyHigh
        expr: |
          histogram_quantile(0.99, sum by (app_id) (rate(hourmark_request_duration_seconds[5m]))) > 1
          and sum by (app_id) (increase(hourmark_requests_total[5m])) >= 100
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.app_id }}: the p99 of the last 5 minutes is {{ $value | humanizeDuration }}"
          description: "The p99 of the last 5 minutes is above 1 second, with at least 100 requests."

      # An app without events has no series, so this rule compares with the hour before. It resolves when that hour is silent too.
      - alert: AppSilent
        expr: |
          sum by (app_id) (increase(hourmark_requests_total[1h] offset 10m)) >= 100
          unless sum by (app_id) (increase(hourmark_requests_total[10m]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.app_id }} has sent no events for 10 minutes"
          description: "The app sent no events for 10 minutes, but at least 100 in the hour before."

  # The objective is that 99.9% of the requests in 30 days succeed, so the error budget is 0.001. Each threshold is a burn rate times that
  # budget. The long range shows that the loss matters, and the short range that it is still going on.
  - name: app-error-budgets
    interval: 1m
    rules:
      # 2% of the budget in one hour.
      - alert: AppErrorBudgetFastBurn
        expr: |
          sum by (app_id) (rate(hourmark_requests_total{outcome="error"}[1h]))
            / sum by (app_id) (rate(hourmark_requests_total{outcome!="unknown"}[1h])) > 14.4 * 0.001
          and sum by (app_id) (rate(hourmark_requests_total{outcome="error"}[5m]))
            / sum by (app_id) (rate(hourmark_requests_total{outcome!="unknown"}[5m])) > 14.4 * 0.001
          and sum by (app_id) (increase(hourmark_requests_total{outcome="error"}[1h])) >= 10
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.app_id }}: {{ $value | humanizePercentage }} of the requests of the last hour failed"
          description: "More than 1.44% of the requests failed, both in the last hour and in the last 5 minutes."

      # 5% of the budget in 6 hours.
      - alert: AppErrorBudgetMediumBurn
        expr: |
          sum by (app_id) (rate(hourmark_requests_total{outcome="error"}[6h]))
            / sum by (app_id) (rate(hourmark_requests_total{outcome!="unknown"}[6h])) > 6 * 0.001
          and sum by (app_id) (rate(hourmark_requests_total{outcome="error"}[30m]))
            / sum by (app_id) (rate(hourmark_requests_total{outcome!="unknown"}[30m])) > 6 * 0.001
          and sum by (app_id) (increase(hourmark_requests_total{outcome="error"}[6h])) >= 10
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.app_id }}: {{ $value | humanizePercentage }} of the requests of the last 6 hours failed"
          description: "More than 0.6% of the requests failed, both in the last 6 hours and in the last 30 minutes."

      # 10% of the budget in 3 days.
      - alert: AppErrorBudgetSlowBurn
        expr: |
          sum by (app_id) (rate(hourmark_requests_total{outcome="error"}[3d]))
            / sum by (app_id) (rate(hourmark_requests_total{outcome!="unknown"}[3d])) > 1 * 0.001
          and sum by (app_id) (rate(hourmark_requests_total{outcome="error"}[6h]))
            / sum by (app_id) (rate(hourmark_requests_total{outcome!="unknown"}[6h])) > 1 * 0.001
          and sum by (app_id) (increase(hourmark_requests_total{outcome="error"}[3d])) >= 10
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.app_id }}: {{ $value | humanizePercentage }} of the requests of the last 3 days failed"
          description: "More than 0.1% of the requests failed, both in the last 3 days and in the last 6 hours."
