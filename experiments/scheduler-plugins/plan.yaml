# The network-aware scheduler study (Furnadzhiev, Shopov, Kakanakov, Computers 2025, 14(4):114): tables 2 and 3, figures 3 to 6. Nodes have 16 cores and
# 16 GiB, pods ask for one of each; regions lie on a line, 0.7, 3, 5 and 7 ms apart. How many pods there are the paper does not
# say, nor the scenarios between the smallest and the largest. Here a group fits one region; fuller.yaml has groups that do not.
apiVersion: longhaul/v1
name: scheduler-plugins
question: >
  Which network-aware scheduler puts the pods of a group near to each other on well-used nodes, and how long does it take?
testbed: simulation
seed: 1
repetitions: 10

topologies:
  - {name: 3 x 5, regions: {regions: 3, nodes: 5}}
  - {name: 3 x 10, regions: {regions: 3, nodes: 10}}
  - {name: 4 x 10, regions: {regions: 4, nodes: 10}}
  - {name: 4 x 20, regions: {regions: 4, nodes: 20}}

strategies:
  # ACO and NSGA-II score pod by pod with a fixed budget; SA and ILP place the group: the reading under which times grow as reported.
  - {name: ACO, policy: aco}
  - {name: NSGA-II, policy: nsga2}
  - {name: SA, policy: annealing, parameters: {mode: group}}
  - {name: ILP, policy: ilp, parameters: {mode: group}}
  # The other reading: they, too, place the group at once.
  - {name: ACO group, policy: aco, parameters: {mode: group}}
  - {name: NSGA group, policy: nsga2, parameters: {mode: group}}
  # Not in the paper: the node with the highest score, which is what the others look for; and Kubernetes' default.
  - {name: best score, policy: argmax}
  - {name: Kubernetes, policy: kubernetes, parameters: {ties: random}}

placement:
  services: {alike: {count: [10, 20, 40, 80], cpu: 1000, memory: 1024}}
  nodes: {cpu: 16000, memory: 16384}
  start: nowhere
  sameNode: 0.7ms

sweep:
  # Section 3.1: the number of pods is varied; the paper does not say how. Time over the size of the cluster takes the same pods on each.
  - vary: placement.services.alike.count
    label: pods
    over: {more on larger clusters: [10, 20, 40, 80], 40 on each: [40, 40, 40, 40]}

claims:
  # Processor time excludes other programs on the machine.
  - id: N1
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 3.2, figure 3"}
    says: "SA takes much longer on larger clusters"
    reported: "a figure without numbers"
    deviation: "the pod counts and the bound of 2 times are ours; SA places the group at once; only the algorithm is timed"
    of: SA
    atLeast: 2
    at: {pods: more on larger clusters}
    metric: processorTime
    topology: 4 x 20
    relativeTo: 3 x 5
    ours: ["the numbers of pods, the score's latency term, and placing a group at once"]
  - id: N2
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 3.2, figure 3"}
    says: "ILP takes much longer on larger clusters"
    reported: "a figure without numbers"
    deviation: "the pod counts and the bound of 2 times are ours; ILP places the group at once; only the algorithm is timed"
    of: ILP
    atLeast: 2
    at: {pods: more on larger clusters}
    metric: processorTime
    topology: 4 x 20
    relativeTo: 3 x 5
    ours: ["the numbers of pods, the score's latency term, and placing a group at once"]
  - id: N2
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 5"}
    says: "the time of ILP and SA grows exponentially"
    reported: "a figure without numbers"
    notTestable: "four cluster sizes cannot tell an exponential from a power; the report has the time at each"
  - id: N3
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 3.2, figure 3"}
    says: "ACO takes nearly the same time on any cluster"
    reported: "a figure without numbers"
    notTestable: "the study times a plugin inside kube-scheduler; longhaul's ACO alone takes a few milliseconds, and a scheduler's own time could hide their growth (see our question N3)"
  - id: N4
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 3.2, figure 3"}
    says: "NSGA-II takes nearly the same time on any cluster"
    reported: "a figure without numbers"
    deviation: "the pod counts (10 to 80, or 40 on each cluster) and the bounds of 0.5 to 2 times are ours; only the algorithm is timed"
    of: NSGA-II
    between: [0.5, 2]
    at: everywhere
    metric: processorTime
    topology: 4 x 20
    relativeTo: 3 x 5
    ours: ["the numbers of pods, the score's latency term, and placing a group at once"]
  - id: N5
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 5"}
    says: "ILP finds better placements than ACO and NSGA-II"
    reported: "a figure without numbers"
    notTestable: "our program for a whole group omits the delays within it, and places worse than both"
  # The result depends on how much of the group a plugin places at once, so both readings are listed.
  - id: N5
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 3.2, figure 4"}
    says: "SA finds better placements than ACO that places pod by pod"
    reported: "a figure without numbers"
    notTestable: "both reach the least possible delay, 0.7 ms, so this scenario cannot rank them"
  - id: N5
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 3.2, figure 4"}
    says: "SA finds better placements than ACO that places the group at once"
    reported: "a figure without numbers"
    deviation: "judged by the delay between pods; SA places the group at once, and so does ACO; only SA starts from the best score pod by pod"
    metric: latency
    of: SA
    below: ACO group
    topology: 4 x 20
    ours: ["the numbers of pods, the score's latency term, and placing a group at once", "ACO's 10 ants and 20 iterations"]
  - id: N5
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 3.2, figure 4"}
    says: "SA finds better placements than NSGA-II that places pod by pod"
    reported: "a figure without numbers"
    notTestable: "both reach the least possible delay, 0.7 ms, so this scenario cannot rank them"
  - id: N5
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 3.2, figure 4"}
    says: "SA finds better placements than NSGA-II that places the group at once"
    reported: "a figure without numbers"
    deviation: "judged by the delay between pods; SA places the group at once, and so does NSGA-II; only SA starts from the best score pod by pod"
    metric: latency
    of: SA
    below: NSGA group
    topology: 4 x 20
    ours: ["the numbers of pods, the score's latency term, and placing a group at once"]
  - id: N7
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 3.2, figures 5 and 6"}
    says: "ACO and NSGA-II load some nodes much more than others, which risks over-provisioning"
    notTestable: "nodes without room are excluded before scoring, so no capacity can be exceeded"
  - id: N8
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 5"}
    says: "the quality of the solutions of ACO and NSGA-II varies notably"
    reported: "a figure without numbers"
    notTestable: "claims compare means; the report has each repetition"
  # longhaul's own questions.
  - id: N3
    says: "with 40 pods on each cluster, longhaul's ACO takes 0.5 to 2 times as long on 80 nodes as on 15"
    of: ACO
    between: [0.5, 2]
    at: {pods: 40 on each}
    metric: processorTime
    topology: 4 x 20
    relativeTo: 3 x 5
  - id: N1
    says: "with 40 pods on each cluster, SA takes at least twice as long on 80 nodes as on 15"
    of: SA
    atLeast: 2
    at: {pods: 40 on each}
    metric: processorTime
    topology: 4 x 20
    relativeTo: 3 x 5
  - id: N2
    says: "with 40 pods on each cluster, ILP takes at least twice as long on 80 nodes as on 15"
    of: ILP
    atLeast: 2
    at: {pods: 40 on each}
    metric: processorTime
    topology: 4 x 20
    relativeTo: 3 x 5
  - id: N6
    says: "SA fills the processors of its nodes more than ACO"
    metric: cpuAllocated
    of: SA
    above: ACO
    topology: 4 x 20
  - id: N6
    says: "ILP fills the processors of its nodes more than NSGA-II"
    metric: cpuAllocated
    of: ILP
    above: NSGA-II
    topology: 4 x 20
  - id: N6
    says: "ILP fills the processors of its nodes more than NSGA-II that places the group at once"
    metric: cpuAllocated
    of: ILP
    above: NSGA group
    topology: 4 x 20
    assume: normal
  - id: N6
    says: "ILP fills the memory of its nodes more than NSGA-II that places the group at once"
    metric: memoryAllocated
    of: ILP
    above: NSGA group
    topology: 4 x 20
    assume: normal
