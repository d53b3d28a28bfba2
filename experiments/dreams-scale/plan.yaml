# DREAMS (arXiv 2509.07497), section V-B: how long managers take to agree when there are more of them.
apiVersion: longhaul/v1
name: dreams-scale
question: How long does a vote take among 3 to 50 managers in three regions, and how long is there no leader after a failure?
testbed: simulation
seed: 1
repetitions: 5

topologies:
  - {name: 3 managers, matrix: ../../matrices/gcp-dreams.csv}
  - {name: 9 managers, matrix: ../../matrices/gcp-dreams.csv, each: 3}
  - {name: 21 managers, matrix: ../../matrices/gcp-dreams.csv, each: 7}
  - {name: 48 managers, matrix: ../../matrices/gcp-dreams.csv, each: 16}

strategies:
  - {name: DREAMS, policy: dreams}

domains:
  application: {generated: {each: 5, links: 3}}
  duration: 120s
  seeds: 2                       # section V-B1
  propose: {every: 2s, timeout: 1s}

timeline:
  - {at: 60s, do: {fail: leader}}
  - {at: 80s, do: {restart: leader}}

figures:
  - {name: vote-time, x: topology, y: voteTime}
  - {name: leaderless, x: topology, y: leaderless}

claims:
  - id: D7
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-B1, figure 3"}
    says: "the first peer recognises a new manager after about 624 ms, at any cluster size"
    notTestable: "the paper's time includes the start of a Java program; a simulated manager starts at once"
  - id: D8
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-B1, figure 3"}
    says: "the time until the last peer recognises it grows from 556 ms with 3 managers to 3,121 ms with 20"
    notTestable: "the paper's managers spread the news by random gossip; a manager of longhaul contacts all peers directly"
  - id: D9
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-B1, figure 3"}
    says: "the mean registration time grows sub-linearly with the number of managers"
    reported: "sub-linear from 3 to 20 managers"
    notTestable: "the paper's managers spread the news by random gossip; a manager of longhaul contacts all peers directly"
  - id: D10
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-B2, figure 4"}
    says: "a vote takes 643 ms among 3 managers and 1,054 ms among 20"
    notTestable: "the paper times a Java system; the simulation has only network and disk delays"
  - id: D10
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-B2, figure 4"}
    says: "the time of a vote grows sub-linearly with the number of managers"
    reported: "643 ms with 3 managers, 1,054 ms with 20"
    notTestable: "a simulated leader takes no time to process votes, so their time cannot grow with their number"
  - id: D11
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-B2, figure 4"}
    says: "the time of a vote has a low standard deviation"
    notTestable: "the simulation has no processing noise; its votes differ because leaders are in different regions"
  # longhaul's own questions.
  - id: D10
    says: "with network and disk delays alone, the time of a vote grows less than the number of managers, from 3 to 21"
    metric: voteTime
    of: DREAMS
    topology: 21 managers
    relativeTo: 3 managers
    atMost: 6.9
  - id: D7
    says: "the first peer notices a returning manager at most 1.5 times later among 21 managers than among 3"
    metric: noticed
    of: DREAMS
    topology: 21 managers
    relativeTo: 3 managers
    atMost: 1.5
  - id: D8
    says: "the last peer notices a returning manager at least 1.5 times later among 21 managers than among 3"
    metric: registration
    of: DREAMS
    topology: 21 managers
    relativeTo: 3 managers
    atLeast: 1.5
  - id: D9
    says: "the time until all peers notice a returning manager grows less than the number of managers, from 3 to 48"
    metric: registration
    of: DREAMS
    topology: 48 managers
    relativeTo: 3 managers
    atMost: 15.9
  - id: D11
    says: "among 21 managers with leaders in three regions, the standard deviation of a vote is at most 10 % of its mean time"
    metric: voteSpread
    of: DREAMS
    topology: 21 managers
    atMost: 10%
    assume: normal
  - {says: "not in the paper: it is at most 1.1 times two round trips to the nearest majority", metric: roundTrips, of: DREAMS, atMost: 2.2}
  - {says: "not in the paper: a new leader comes within 1.5 s", metric: leaderless, of: DREAMS, atMost: 1.5s}
  - {says: "not in the paper: all know a new manager within 500 ms", metric: registration, of: DREAMS, atMost: 500ms}
