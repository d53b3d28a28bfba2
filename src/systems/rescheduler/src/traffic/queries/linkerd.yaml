# The outbound metrics of Linkerd's proxies. Response times are to the first byte.
apiVersion: longhaul/v1
name: linkerd
labels:
  from: [deployment, statefulset, daemonset]
  fromNamespace: namespace
  to: [dst_deployment, dst_statefulset, dst_daemonset]
  toNamespace: dst_namespace
scopes:
  - direction="outbound", dst_namespace="$namespace"
  - direction="outbound", namespace="$namespace"
calls:
  - increase(response_total{$scope}[$window])
failed:
  - increase(response_total{$scope, classification="failure"}[$window])
milliseconds:
  - increase(response_latency_ms_sum{$scope}[$window])
  # The proxy rounds each latency down to whole milliseconds.
  - 0.5 * increase(response_latency_ms_count{$scope}[$window])
request:
  - increase(tcp_write_bytes_total{$scope, peer="dst"}[$window])
response:
  - increase(tcp_read_bytes_total{$scope, peer="dst"}[$window])
