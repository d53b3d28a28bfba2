# The service graph of the OpenTelemetry Collector and of Tempo. It has no bytes.
apiVersion: longhaul/v1
name: opentelemetry
note: >-
  the service graph has service names and no namespaces, and counts only sampled traces; map the
  names to workloads with --names
labels:
  from: client
  to: server
# The names of callers and callees that have no spans.
unknown: [user, unknown]
calls:
  - increase(traces_service_graph_request_total[$window])
failed:
  - increase(traces_service_graph_request_failed_total[$window])
milliseconds:
  - 1000 * increase(traces_service_graph_request_client_seconds_sum[$window])
