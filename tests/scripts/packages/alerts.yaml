# The chart's alerts on synthetic series, for `promtool test rules`.
evaluation_interval: 10m
rule_files: [rules.yaml]
tests:
  - interval: 10m
    input_series:
      - {series: 'longhaul_node_rtt_seconds{node="slow"}', values: 0.010x50 0.030x10}
      - {series: 'longhaul_node_rtt_seconds{node="near"}', values: 0.0001x50 0.0005x10}
      - {series: 'longhaul_node_rtt_seconds{node="delayed"}', values: 0.010x50 0.030x10}
      - {series: 'longhaul_delays_effective{node="delayed"}', values: 1x61}
      - {series: 'longhaul_lost_probes{node="lossy"}', values: 0x50 2x10}
      - {series: 'longhaul_lost_probes{node="once"}', values: 0x54 2 0x5}
      - {series: 'longhaul_node_missing{node="near"}', values: 0x50}
    alert_rule_test:
      - {eval_time: 400m, alertname: LonghaulMetricsAbsent, exp_alerts: []}
      - eval_time: 550m
        alertname: LonghaulMetricsAbsent
        exp_alerts:
          - exp_annotations: {summary: Latency metrics are missing; check the Deployment longhaul-refresh and its scrape target.}
      - {eval_time: 400m, alertname: LonghaulLatencyRising, exp_alerts: []}
      - eval_time: 550m
        alertname: LonghaulLatencyRising
        exp_alerts:
          - exp_labels: {node: slow}
            exp_annotations: {summary: Round trips from node slow are much longer than usual.}
      - eval_time: 550m
        alertname: LonghaulPacketLoss
        exp_alerts:
          - exp_labels: {node: lossy}
            exp_annotations: {summary: Probes of node lossy have been lost in every measurement for half an hour.}
  - interval: 10m
    input_series:
      - {series: 'longhaul_zone_delay_seconds{from="a",to="b"}', values: 0.005x50 0.040x10}
      - {series: 'longhaul_zone_delay_seconds{from="a",to="c"}', values: 0.005x60}
      - {series: 'longhaul_zone_delay_seconds{from="a",to="a"}', values: 0.0001x50 0.0005x10}
    alert_rule_test:
      - {eval_time: 400m, alertname: LonghaulZoneLatencyRising, exp_alerts: []}
      - eval_time: 550m
        alertname: LonghaulZoneLatencyRising
        exp_alerts:
          - exp_labels: {from: a, to: b}
            exp_annotations: {summary: The delay from zone a to zone b is much longer than usual.}
