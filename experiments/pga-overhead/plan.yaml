# TraDE (arXiv 2411.05323), figure 9: how long the mapper takes for 10 to 100 services on 1 to 10 servers. Its notebook
# has traffic between all pairs, even from 0 to 29, and delays even from 0 to 5 ms; one run each.
apiVersion: longhaul/v1
name: pga-overhead
question: >
  Does TraDE's mapper place 10 to 100 services on 1 to 10 servers in less than a second, and how good is what it finds?
testbed: simulation
seed: 1
repetitions: 5

topologies:
  - {name: servers, random: {nodes: 10, base: 2ms, addition: 1ms}, seed: 1}

strategies:
  - {name: PGA 1 worker, policy: pga, parameters: {workers: 1}}
  - {name: PGA 32 workers, policy: pga, parameters: {workers: 32}}
  # Not in the paper: what a scheduler without a look at traffic comes to, and a search that goes on where greedy stops.
  - {name: Kubernetes, policy: kubernetes, parameters: {anew: true}}
  - {name: search, policy: search, parameters: {kicks: 200}}

placement:
  services: {generated: {services: 100, callers: all, kilobytes: 29, cpu: 300}}
  nodes: {slack: 1.5}
  # As a scheduler leaves them: within capacities.
  start: fitting
  time: 10s

sweep:
  - {vary: placement.services.generated.services, label: services, over: [10, 40, 70, 100]}
  - {vary: topologies.0.random.nodes, label: servers, over: [2, 4, 6, 8, 10]}

figures:
  - {name: time, x: services, y: time, at: {servers: [10], strategy: [PGA 1 worker, PGA 32 workers]}}

claims:
  - id: T7
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 7.3, figure 9"}
    says: "the mapper takes less than a second, mostly about 0.3 s"
    notTestable: "the paper times a Python program; longhaul's mapper is written in Rust and runs on another machine"
  - id: T21
    source: {paper: "TraDE, arXiv 2411.05323", place: "sections 7.1 and 7.3"}
    says: "parallel workers speed up the mapper"
    notTestable: "this experiment ran on two cores; the paper's master node has 32"
  # longhaul's own questions.
  - id: T7
    says: "longhaul's PGA with one worker places 100 services on 10 servers in less than a second of processor time"
    metric: processorTime
    of: PGA 1 worker
    atMost: 1s
  - id: T21
    says: "longhaul's PGA is faster with 32 workers than with one, on two cores"
    metric: time
    of: PGA 32 workers
    below: PGA 1 worker
  - id: T22
    says: "PGA finds the best known placement of 100 services that all call each other"
    metric: ratio
    of: PGA 32 workers
    atMost: 1.0001
  - {says: "not in the paper: with 32 workers it comes within 2 % of the best known", metric: ratio, of: PGA 32 workers, atMost: 1.02}
  - {says: "not in the paper: it is better than Kubernetes' default", metric: cost, of: PGA 32 workers, below: Kubernetes}
