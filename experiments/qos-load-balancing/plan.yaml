# QEdgeProxy (arXiv 2512.18915), section VII, figures 3 to 9.
apiVersion: longhaul/v1
name: qos-load-balancing
question: >
  120 clients on 30 nodes share 10 instances of a service that is to answer 9 of 10 requests of each client within 80 ms.
  Which way of choosing an instance keeps that for every client?
testbed: simulation
seed: 1
repetitions: 5

topologies:
  # Table II: five random topologies of 30 nodes; section VII-A1: cities in Europe.
  - {name: scenario-1, cities: ../../matrices/cities/europe-30.csv, noise: 2ms, seed: 1}
  - {name: scenario-2, cities: ../../matrices/cities/europe-30-2.csv, noise: 2ms, seed: 2}
  - {name: scenario-3, cities: ../../matrices/cities/europe-30-3.csv, noise: 2ms, seed: 3}
  - {name: scenario-4, cities: ../../matrices/cities/europe-30-4.csv, noise: 2ms, seed: 4}
  - {name: scenario-5, cities: ../../matrices/cities/europe-30-5.csv, noise: 2ms, seed: 5}

strategies:
  # Section VII-A5.
  - {name: proxy-mity 1.0, policy: proximity, parameters: {alpha: 1.0}}
  - {name: proxy-mity 0.9, policy: proximity, parameters: {alpha: 0.9}}
  - {name: Dec-SARSA, policy: dec-sarsa}
  - {name: QEdgeProxy, policy: qedgeproxy}
  # What users would pick instead; not in the paper.
  - {name: round robin, policy: round-robin}
  - {name: least outstanding, policy: least-outstanding}
  - {name: P2C + EWMA, policy: p2c-ewma}

balancing:
  duration: 300s
  # The paper has one core a node (section VII-A1) and does not say how long a request takes it.
  service: {time: {logNormal: {mean: 5.5ms, cv: 0.35}}, cores: 1, discipline: fifo}
  instances: {kCenter: {count: 10, first: random}}               # section VII-A3
  clients: {each: 4, rate: 10/s, arrivals: fixed}                # section VII-A4: an image every 100 ms
  qos: {within: 80ms, atLeast: 90%, window: 10s}                 # table II
  timeout: 1s
  localRtt: 0.5ms

sweep:
  - {vary: balancing.service.time.logNormal.mean, label: mean service time, over: [5ms, 6ms]}

claims:
  - id: Q1
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B1, figure 3"}
    says: "QEdgeProxy meets the target of 95 to 100 % of the clients"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: clientsOk
    of: QEdgeProxy
    atLeast: 95%
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "the service time and the cities"]
    assume: normal
  - id: Q2
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B1, figure 3"}
    says: "Dec-SARSA meets the target of 70 to 90 % of the clients"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: clientsOk
    of: Dec-SARSA
    between: [70%, 90%]
    at: everywhere
    ours: ["Dec-SARSA's states and constants", "the service time and the cities"]
    assume: normal
  - id: Q3
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B1, figure 3"}
    says: "proxy-mity 1.0 typically meets the target of fewer than half of the clients"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: clientsOk
    of: proxy-mity 1.0
    atMost: 50%
    at: everywhere
    ours: ["the service time and the cities"]
    assume: normal
  - id: Q3
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B1, figure 3"}
    says: "proxy-mity 0.9 satisfies slightly fewer clients than 1.0"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: clientsOk
    of: proxy-mity 0.9
    below: proxy-mity 1.0
    at: everywhere
    ours: ["the service time and the cities"]
    assume: normal
  - id: Q4
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B1, figure 3"}
    says: "QEdgeProxy satisfies more clients than proxy-mity 1.0"
    reported: "95 to 100 % against fewer than 50 %"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: clientsOk
    of: QEdgeProxy
    above: proxy-mity 1.0
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "the service time and the cities"]
    assume: normal
  - id: Q4
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B1, figure 3"}
    says: "QEdgeProxy satisfies more clients than Dec-SARSA"
    reported: "95 to 100 % against 70 to 90 %"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: clientsOk
    of: QEdgeProxy
    above: Dec-SARSA
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "Dec-SARSA's states and constants", "the service time and the cities"]
    assume: normal
  - id: Q4
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B1, figure 3"}
    says: "Dec-SARSA satisfies more clients than proxy-mity 1.0"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: clientsOk
    of: Dec-SARSA
    above: proxy-mity 1.0
    at: everywhere
    ours: ["Dec-SARSA's states and constants", "the service time and the cities"]
    assume: normal
  - id: Q5
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B2, figure 4"}
    says: "QEdgeProxy spreads requests more evenly than proxy-mity 1.0"
    reported: "a more balanced distribution"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: jain
    of: QEdgeProxy
    above: proxy-mity 1.0
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "the service time and the cities"]
    assume: normal
  - id: Q5
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B2, figure 4"}
    says: "proxy-mity 0.9 spreads requests slightly more evenly than 1.0"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: jain
    of: proxy-mity 0.9
    above: proxy-mity 1.0
    at: everywhere
    ours: ["the service time and the cities"]
    assume: normal
  - id: Q6
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-C1, figure 5"}
    says: "with proxy-mity some clients get almost no answer in time"
    deviation: "a service time of 5 to 6 ms is assumed; the bound of 5 % is ours"
    metric: worstClient
    of: proxy-mity 1.0
    atMost: 5%
    at: everywhere
    ours: ["the service time and the cities"]
    assume: normal
  - id: Q6
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-C1, figure 5"}
    says: "with Dec-SARSA 105 of 120 clients meet their target"
    deviation: "a service time of 5 to 6 ms is assumed; the paper's figure is for one of its topologies"
    metric: clientsOk
    of: Dec-SARSA
    about: 87.5%
    at: everywhere
    ours: ["Dec-SARSA's states and constants", "the service time and the cities"]
    assume: normal
  - id: Q6
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-C1, figure 5"}
    says: "with QEdgeProxy no client misses its target by much"
    deviation: "a service time of 5 to 6 ms is assumed; the bound of 85 % is ours"
    metric: worstClient
    of: QEdgeProxy
    atLeast: 85%
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "the service time and the cities"]
    assume: normal
  - id: Q7
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-C2, figure 6"}
    says: "QEdgeProxy converges more slowly than Dec-SARSA"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: settling
    of: QEdgeProxy
    above: Dec-SARSA
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "Dec-SARSA's states and constants", "the service time and the cities"]
  - id: Q7
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-C2, figure 6"}
    says: "after convergence QEdgeProxy answers more requests in time than Dec-SARSA"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: finalOk
    of: QEdgeProxy
    above: Dec-SARSA
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "Dec-SARSA's states and constants", "the service time and the cities"]
    assume: normal
  - id: Q7
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-C2, figure 6"}
    says: "Dec-SARSA fluctuates more than QEdgeProxy"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: fluctuation
    of: Dec-SARSA
    above: QEdgeProxy
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "Dec-SARSA's states and constants", "the service time and the cities"]
    assume: normal
  - id: Q8
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-C3"}
    says: "the busiest instance gets more requests with proxy-mity 1.0 than with QEdgeProxy"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: mostRequests
    of: proxy-mity 1.0
    above: QEdgeProxy
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "the service time and the cities"]
  - id: Q9
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-C4, figure 8"}
    says: "processing latency is lower with QEdgeProxy than with Dec-SARSA"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: processing
    of: QEdgeProxy
    below: Dec-SARSA
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "Dec-SARSA's states and constants", "the service time and the cities"]
  - id: Q9
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-C4, figure 8"}
    says: "processing latency is lower with Dec-SARSA than with proxy-mity 1.0"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: processing
    of: Dec-SARSA
    below: proxy-mity 1.0
    at: everywhere
    ours: ["Dec-SARSA's states and constants", "the service time and the cities"]
  - id: Q10
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-C5, figure 9"}
    says: "a node uses more instances with QEdgeProxy than with Dec-SARSA"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: instancesUsed
    of: QEdgeProxy
    above: Dec-SARSA
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "Dec-SARSA's states and constants", "the service time and the cities"]
  - id: Q13
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-E"}
    says: "a proxy takes 0.13 cores and 60 MB at 40 requests/s"
    notTestable: "the paper measures its Go program; experiments/qos-footprint measures longhaul's proxy"
  - id: Q15
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section V-F"}
    says: "an update of weights takes time in proportion to the instances in the pool"
    notTestable: "a statement of complexity; the simulation does not time updates"
  - id: Q16
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section V"}
    says: "the algorithms scale to thousands of nodes"
    notTestable: "the largest plan, experiments/qos-thousand-proxies, has 1,000 proxies; QEdgeProxy satisfies 96.5 % of their clients"
