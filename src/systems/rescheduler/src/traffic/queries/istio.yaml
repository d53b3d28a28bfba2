# Istio's standard metrics, from sidecars, waypoints and ztunnel.
apiVersion: longhaul/v1
name: istio
labels:
  from: source_workload
  fromNamespace: source_workload_namespace
  to: destination_workload
  toNamespace: destination_workload_namespace
  reporter: reporter
# Both ends report each call. For every edge the first reporter with traffic counts.
reporters: [source, waypoint, destination]
# Calls from this reporter take two hops, which ztunnel reports as TCP traffic.
relay: waypoint
unknown: [unknown]
scopes:
  - destination_workload_namespace="$namespace"
  - source_workload_namespace="$namespace"
calls:
  - increase(istio_requests_total{$scope}[$window])
failed:
  - increase(istio_requests_total{$scope, response_code=~"0|5.."}[$window])
  - increase(istio_requests_total{$scope, response_code!~"0|5..", grpc_response_status!~"0|"}[$window])
milliseconds:
  - increase(istio_request_duration_milliseconds_sum{$scope}[$window])
request:
  - increase(istio_request_bytes_sum{$scope}[$window])
  - increase(istio_tcp_received_bytes_total{$scope}[$window])
response:
  - increase(istio_response_bytes_sum{$scope}[$window])
  - increase(istio_tcp_sent_bytes_total{$scope}[$window])
