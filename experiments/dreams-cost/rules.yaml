# DREAMS (arXiv 2509.07497), section IV: what its constants do to proposals and votes, on random services.
apiVersion: longhaul/v1
name: dreams-cost-rules
question: >
  Which constants make managers careful, and do votes cost anything?
testbed: simulation
seed: 1
repetitions: 20

topologies:
  - {name: clouds, matrix: ../../matrices/gcp-dreams.csv, each: 2}

strategies:
  # The constants of the authors' program. By the paper most of all managers agree, by the program most of the others.
  - {name: DREAMS, policy: dreams, parameters: {proposal_scale: 20, longest: 1000ms, voters: all, views: accurate, least: 3}}
  # Domains keep three services, as otherwise some are emptied.
  # Distances count as next to nothing in votes, so that all agree.
  - {name: without votes, policy: dreams, parameters: {longest: 60s, views: accurate, least: 3}}

domains:
  application: {generated: {each: 5, links: 3}}
  duration: 120s
  propose: {every: 2s, timeout: 1s}

sweep:
  # The paper gives no constants.
  - {vary: strategies.0.parameters.proposal_scale, label: γ of proposals, over: [1, 20, 100]}
  # 250 ms is the longest distance that there is.
  - {vary: strategies.0.parameters.longest, label: longest distance, over: [1000ms, 250ms]}
  - {vary: strategies.0.parameters.voters, label: voters, over: [all, others]}

claims:
  - id: D13
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section IV-A"}
    says: "a smaller γ of proposals makes migration more conservative"
    reported: "no number"
    deviation: "judged by the number of migrations with γ = 1 and γ = 100; these values and the random services are ours"
    metric: migrations
    of: DREAMS
    at: {γ of proposals: 1}
    relativeTo: {γ of proposals: 100}
    atMost: 1
    ours: ["the random services, and the constants that are varied"]
  - id: D15
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section IV-B"}
    says: "minor local penalties do not block global gains"
    deviation: "the bound, at most 5 % more affinity than without votes, and the random services are ours"
    metric: cut
    of: DREAMS
    over: without votes
    atMost: 1.05
    at: {γ of proposals: 20}
    ours: ["the random services, and the constants that are varied"]
    assume: deterministic        # at 1,000 ms no vote refuses, so both strategies do the same
