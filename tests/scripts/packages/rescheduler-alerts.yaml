# The rescheduler's alerts on synthetic series, for `promtool test rules`.
evaluation_interval: 30s
rule_files: [rules.yaml]
tests:
  - interval: 30s
    input_series:
      - {series: 'longhaul_rescheduler_rollback_pending{namespace="stuck"}', values: 1x12}
      - {series: 'longhaul_rescheduler_rollback_pending{namespace="normal"}', values: 0x4 1x7}
      - {series: 'longhaul_rescheduler_entry_failing{namespace="own", exported_namespace="down"}', values: 0x8 1x3}
      - {series: 'longhaul_rescheduler_entry_failing{namespace="brief"}', values: 0x11 1}
    alert_rule_test:
      - eval_time: 6m
        alertname: LonghaulRollbackStuck
        exp_alerts:
          - exp_labels: {namespace: stuck}
            exp_annotations: {summary: Harmful moves in namespace stuck are not undone yet.}
      - eval_time: 6m
        alertname: LonghaulEntryFailing
        exp_alerts:
          - exp_labels: {namespace: own, exported_namespace: down}
            exp_annotations: {summary: Most requests to the entry of namespace down fail.}
