# DREAMS (arXiv 2509.07497), section III: a migration checks the availability of resources.
apiVersion: longhaul/v1
name: dreams-cost-limits
question: Do managers keep the limits of domains while leaders fail, and what do the limits cost?
testbed: simulation
seed: 1
repetitions: 80

topologies:
  - {name: five, random: {nodes: 5, base: 5ms, addition: 60ms}, seed: 1}

strategies:
  - {name: DREAMS, policy: dreams}

domains:
  application: {generated: {each: 5, links: 3}}
  limits: [{least: 3, most: 7}]
  duration: 60s
  propose: {every: 500ms, timeout: 1s}

timeline:
  - {at: 3s, do: {fail: leader}}
  - {at: 8s, do: {restart: leader}}
  - {at: 10s, do: {cut: leader}}
  - {at: 15s, do: {rejoin: leader}}

sweep:
  - vary: domains.limits
    label: services per domain
    over:
      any: [{least: 0}]
      3 to 7: [{least: 3, most: 7}]
      4 to 6: [{least: 4, most: 6}]

claims:
  - id: D21
    says: "no migration overfills or empties a domain against its limits"
    metric: breaches
    of: DREAMS
    atMost: 0
    invariant: true
    at: everywhere
  - id: D21
    says: "limits of 3 to 7 services leave more affinity between domains than no limits"
    metric: cut
    of: DREAMS
    at: {services per domain: 3 to 7}
    relativeTo: {services per domain: any}
    atLeast: 1
