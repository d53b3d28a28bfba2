# The path is the 70 ms one of https://github.com/xvzcf/pq-tls-benchmark (IACR ePrint 2019/1447),
# whose median download of 1 MB took 1,395 ms. The spell of loss is fitted; the data show none.
apiVersion: longhaul/v1
name: reality-downloads
question: Does the slow-start threshold that Linux cached in 2019 explain a real path's slow downloads?
testbed: virtual
repetitions: 3
tcp: {congestion: cubic}
topologies: [{name: 70 ms, uniform: {nodes: 2, delay: 35.15ms}}]
strategies:
  # `forget` is the sysctl tcp_no_ssthresh_metrics_save. `early` small downloads meet the loss.
  - {name: cache and loss, parameters: {forget: 0, early: 20}}
  - {name: only cache, parameters: {forget: 0, early: 0}}
  - {name: only loss, parameters: {forget: 1, early: 20}}
  - {name: neither, parameters: {forget: 1, early: 0}}
timeline:
  - {at: 1s, for: 20s, do: {link: {from: n2, to: n1, loss: 5%}}}
programs:
  duration: 70s
  prepare:
    # Unlike real hosts, a lab's nodes cache nothing by default.
    - {on: n2, shell: true, run: 'echo 0 > /proc/sys/net/ipv4/tcp_no_metrics_save'}
    - {on: n2, shell: true, run: 'echo "$forget" > /proc/sys/net/ipv4/tcp_no_ssthresh_metrics_save'}
    - on: n2
      run: >
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=server
        -keyout {scratch}/key.pem -out {scratch}/certificate.pem
  start:
    - {name: web, on: n2, run: "python3 downloads.py serve {scratch}", ready: {log: listening}}
  load:
    - {on: n1, run: "python3 downloads.py fetch n2 {early}"}
  metrics:
    - {name: download, what: median time for 1 MB, unit: ms}
claims:
  - {says: "with the cache and an earlier loss, 1 MB takes within 10 % of the real 1,395 ms", metric: download, of: cache and loss, between: [1255ms, 1535ms], assume: normal}
  - {says: the cache alone changes the time by less than 2 %, metric: download, of: only cache, over: neither, between: [0.98, 1.02], assume: normal}
  - {says: an earlier loss alone changes the time by less than 2 %, metric: download, of: only loss, over: neither, between: [0.98, 1.02], assume: normal}
