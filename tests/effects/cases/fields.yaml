# The mappings and tables of users' files, and a sample for each field; see ../cases.rs.
shared:
  - &show longhaul matrix check case.yaml --show
  - &steps longhaul replay case.csv --dry-run --json
  - &schedule longhaul replay case.yaml --dry-run --json
  - &rule
    - from=b
    - to=c
    - between=[a, c]
    - service='tcp:80'
    - except=[icmp]
    - delay=9ms
    - "!from !to !delay between=[a, b] rtt=34ms"
    - jitter=2ms
    - jitter=2ms distribution=normal
    - jitter=2ms jitterCorrelation=50%
    - "spread=2ms"
    - jitter=2ms keepOrder=true
    - loss=5%
    - loss=5% burstLength=4
    - loss=5% lossCorrelation=50%
    - "bursts={toBad: 1%, toGood: 30%, badLoss: 90%}"
    - "states={p13: 1%, p31: 20%}"
    - loss=5% perPacket=true
    - loss=5% perPacket=false
    - duplicate=1%
    - duplicate=1% duplicateCorrelation=50%
    - corrupt=1%
    - corrupt=1% corruptCorrelation=50%
    - reorder=1%
    - reorder=1% reorderCorrelation=50%
    - reorder=1% gap=3
    - rate=1mbit
    - rate=1mbit queue=30ms
    - name=ab
    - state=failed
    - "back={delay: 3ms}"

elsewhere:
  apiVersion: has only one valid value

samples:
  - apiVersion=longhaul/v9

subjects:
  - name: impairment file
    syntax: yaml
    exempt: {programs: starts processes; see tests/lab}
    samples:
      - matrix=abc-slow.csv
      - "matrix=net.csv matrices={loss: loss.csv}"
      - "paths=[{from: x, loss: 1%}] regions={x: [a, b]}"
      - "!matrix regions={x: [a, b]} delays={x: {x: 4ms}}"
      - "!matrix links={ar: {between: [a, r]}, br: {between: [b, r]}} routers=[r]"
      - "links={ab: {between: [a, b], rate: 1mbit}}"
      - "!matrix links={ab: {between: [a, b], delay: 9ms}, ac: {between: [a, c], delay: 1ms}, bc: {between: [b, c], delay: 1ms}} routing={by: hops}"
      - "nodes={a: {up: 1mbit}}"
      - "defaults={loss: 1%} seed=7"
      - mtu=1400
      - "tcp={congestion: reno}"
      - "defaults={loss: 1%}"
      - "paths=[{from: a, loss: 1%}]"
    forms:
      plain:
        file: '{@}'
        settings: apiVersion=longhaul/v1 matrix=abc.csv
        run: *show
        exempt: {seed mtu tcp: only a lab shows it}
      running:
        namespaces: true
        file: '{@}'
        settings: apiVersion=longhaul/v1 matrix=abc.csv
        only: seed mtu tcp
        run: &lab longhaul lab run -v case.yaml --require-traffic=no -- sh -c 'longhaul status --json; longhaul lab exec a -- ip link'
        keep: '^TCP: .*|mtu \d+|"seed": .*|192\.0\.2\.0/24|"convergence.*'
  - name: impairment file, rule
    syntax: yaml
    samples: *rule
    elsewhere: {name state: belongs to the events of plans; see tests}
    forms:
      defaults: {file: '{apiVersion: longhaul/v1, matrix: abc.csv, defaults: {@}}', run: *show}
      path: {file: '{apiVersion: longhaul/v1, matrix: abc.csv, paths: [{@}]}', settings: from=a to=b delay=5ms, run: *show, samples: ["!from !to between=[a, c]", "!delay spread=2ms", "to=c from=b"]}
      service: {file: '{apiVersion: longhaul/v1, matrix: abc.csv, paths: [{@}]}', settings: from=a service='udp:53' delay=5ms, run: *show}
  - name: impairment file, link
    syntax: yaml
    samples: *rule
    forms:
      plain: {file: '{apiVersion: longhaul/v1, links: {ab: {@}, bc: {between: [b, c]}}}', settings: "between=[a, b] delay=5ms", run: *show}
  - name: impairment file, link back
    syntax: yaml
    samples: *rule
    elsewhere: {between back: belongs to the link itself}
    forms:
      plain: {file: '{apiVersion: longhaul/v1, links: {ab: {between: [a, b], delay: 5ms, back: {@}}}}', run: *show}
  - name: impairment file, node
    syntax: yaml
    samples: ["networks=[192.0.2.0/24]", up=2mbit, down=2mbit, queue=30ms, upQueue=30ms, downQueue=30ms, profile=lte]
    forms:
      both: {file: &node '{apiVersion: longhaul/v1, matrix: abc.csv, nodes: {a: {@}}}', settings: up=1mbit down=1mbit, run: *show, only: &access profile up down queue upQueue downQueue}
      up: {file: *node, settings: up=1mbit, run: *show, only: *access}
      down: {file: *node, settings: down=1mbit, run: *show, only: *access}
      lab: {namespaces: true, file: *node, settings: up=1mbit, run: *lab, only: networks, keep: '192\.0\.2\.0/24'}
  - name: impairment file, bursts
    syntax: yaml
    samples: [toBad=2%, toGood=40%, badLoss=80%, goodLoss=1%]
    forms:
      plain: {file: '{apiVersion: longhaul/v1, matrix: abc.csv, defaults: {bursts: {@}}}', settings: toBad=1% toGood=30% badLoss=90%, run: *show}
  - name: impairment file, states
    syntax: yaml
    samples: [p13=2%, p31=30%, p32=5%, p32=5% p23=50%, p14=1%]
    forms:
      plain: {file: '{apiVersion: longhaul/v1, matrix: abc.csv, defaults: {states: {@}}}', settings: p13=1% p31=20%, run: *show}
  - name: impairment file, routing
    syntax: yaml
    samples: [by=hops]
    exempt: {convergence: acts when a link fails; see tests/lab}
    forms:
      plain:
        file: '{apiVersion: longhaul/v1, links: {ab: {between: [a, b], delay: 9ms}, ac: {between: [a, c]}, bc: {between: [b, c]}}, routing: {@}}'
        run: *show

  - name: schedule
    syntax: yaml
    samples:
      - "timeline=[{at: 0s, matrix: abc-slow.csv}]"
      - every=3s
      - "matrices=[abc-slow.csv]"
      - repeat=2 length=9s
      - until=1s
    forms:
      times:
        file: '{@}'
        settings: "apiVersion=longhaul/v1 timeline=[{at: 0s, matrix: abc.csv}, {at: 2s, matrix: abc-slow.csv}]"
        samples: [length=9s repeat=2]
        run: *schedule
      intervals: {file: '{@}', settings: "apiVersion=longhaul/v1 every=2s matrices=[abc.csv, abc-slow.csv]", samples: [repeat=2], run: *schedule}
  - name: schedule, step
    syntax: yaml
    samples: [at=3s, matrix=links.yaml]
    forms:
      plain: {file: '{apiVersion: longhaul/v1, timeline: [{at: 0s, matrix: abc.csv}, {@}]}', settings: at=2s matrix=abc-slow.csv, run: *schedule}
  - name: trace
    syntax: csv
    samples: [time=2, from=c, to=c, delay=9, jitter=2, loss=5%, rate=1mbit, rate=1mbit queue=30ms, node=b, up=2mbit, down=2mbit, link=br, state=failed]
    forms:
      path: {file: &trace "# base: links.yaml\n@\n", settings: time=1 from=a to=b delay=5, run: *steps}
      node: {file: *trace, settings: time=1 node=a up=1mbit, run: *steps, samples: [queue=30ms]}
      link: {file: *trace, settings: time=1 link=ab delay=5, run: *steps, samples: [from=a]}

  - name: inventory
    syntax: yaml
    exempt: {testbed: acts once the hosts have answered; see tests/hosts}
    samples:
      - sshCommand=[recorder, other]
      - "defaults={user: other}"
      - "hosts=[{name: a, ssh: c.invalid, interface: eth0}, {name: b, ssh: b.invalid, interface: eth0}]"
    forms:
      plain:
        file: '{@}'
        settings: "apiVersion=longhaul/v1 testbed=one sshCommand=[recorder] hosts=[{name: a, ssh: a.invalid, interface: eth0}, {name: b, ssh: b.invalid, interface: eth0}]"
        run: &status LONGHAUL_SSH= longhaul status --hosts case.yaml
        keep: '^file .*'
  - name: inventory, host
    syntax: yaml
    samples: [ssh=c.invalid, "sshOptions=[Compression=yes]", agent=/opt/longhaul, sudo=false]
    exempt:
      name interface addresses networks region: acts once the host has answered
      container netns address: names another kind of host; see tests
    forms:
      plain:
        file: '{apiVersion: longhaul/v1, testbed: one, hosts: [{@}, {name: b, ssh: b.invalid, interface: eth0}]}'
        settings: name=a ssh=a.invalid interface=eth0
        run: longhaul status --hosts case.yaml
        keep: '^file .*'

  - name: plan
    syntax: yaml
    exempt:
      figures mainFigure: changes only the report; see tests
      redraw: changes only the trials; see tests
    elsewhere:
      placement rescheduling domains chains programs: selects another kind of experiment; see tests
      trial timeScale tcp backend virtual faults crossCheck: needs a lab; see tests
    samples:
      - name=other
      - question=Other?
      - testbed=lab
      - seed=7
      - repetitions=2
      - "trial={timeout: 9s}"
      - timeScale=2
      - "tcp={congestion: reno}"
      - backend=userspace
      - "virtual={memory: 512}"
      - "topologies=[{name: slow, matrix: abc-slow.csv}]"
      - "strategies=[{name: s, policy: proximity}]"
      - "balancing={duration: 3s, service: {time: {fixed: 5ms}}, instances: {on: [a]}, clients: {each: 1, rate: 9/s}, qos: {within: 80ms, atLeast: 90%, window: 1s}}"
      - placement={}
      - rescheduling={}
      - domains={}
      - chains={}
      - programs={}
      - "timeline=[{at: 1s, do: {fail: i1}}]"
      - "faults={count: 1}"
      - "sweep=[{vary: balancing.clients.each, over: [1, 2]}]"
      - "crossCheck={}"
      - "claims=[{says: fair, metric: jain, of: s, atLeast: 0.5}]"
    forms:
      simulation:
        file: '{@}'
        settings: >-
          apiVersion=longhaul/v1 name=one question=Which? testbed=simulation seed=1 repetitions=1
          topologies=[{name: t, matrix: abc.csv}] strategies=[{name: s, policy: round-robin}]
          balancing={duration: 2s, service: {time: {fixed: 5ms}}, instances: {on: [a, b]},
          clients: {each: 1, rate: 10/s}, qos: {within: 80ms, atLeast: 90%, window: 1s}}
        run: longhaul run case.yaml --dry-run

  # The nested fields of plans must change the results of a trial, and not only its description.
  - name: plan, topology
    syntax: yaml
    exempt: {name: changes only the report, cities noise: needs a list of cities; see tests}
    elsewhere: {perPacket rate queue tcp: needs a lab; see tests, profile: needs a lab; see src/experiments/experiment-kinds/src/tests}
    samples:
      - "!uniform matrix=abc.csv"
      - "!uniform random={nodes: 3, base: 5ms, addition: 20ms}"
      - "!uniform random={nodes: 3, base: 5ms, addition: 20ms} seed=7"
      - "!uniform regions={regions: 2, nodes: 2}"
      - "uniform={nodes: 2, rtt: 20ms}"
      - "!uniform impairments=lossy.yaml"
      - "!uniform impairments=lossy.yaml set={defaults.loss: 0%}"
      - "!uniform matrix=abc.csv each=2"
      - scale=2
      - add=5ms
      - jitter=2ms
      - jitter=2ms distribution=normal
      - jitter=2ms jitterCorrelation=50%
      - loss=20%
      - loss=20% lossCorrelation=50%
      - loss=20% burstLength=4
      - rate=1mbit
      - rate=1mbit queue=30ms
      - profile=lte
      - "tcp={congestion: reno}"
    forms:
      plain:
        setup: "echo '{apiVersion: longhaul/v1, matrix: abc.csv, defaults: {loss: 20%}}' > lossy.yaml"
        file: &topology 'topologies=[{@}]'
        settings: &pair "uniform={nodes: 2, delay: 20ms}"
        run: &trial simulate balancing
        exempt: {perPacket: only a lab has segments}
      lossless: {file: *topology, settings: *pair, run: *trial, only: burstLength, samples: [burstLength=4]}
  - name: plan, timeline entry
    syntax: yaml
    exempt: {label: changes only the report; see src/experiments/experiment-kinds/src/tests}
    samples: [every=700ms, from=200ms, until=600ms, for=200ms, "!every at=1s", "do={link: {delay: +9ms}}"]
    forms:
      plain: {file: 'timeline=[{@}]', settings: "every=500ms do={link: {delay: +5ms}}", run: *trial}
  - name: plan, balancing service
    syntax: yaml
    samples: ["time={fixed: 9ms}", cores=2, discipline=sharing]
    forms:
      plain: {file: 'balancing.service={@}', settings: "time={fixed: 40ms}", run: *trial}
  - name: plan, balancing clients
    syntax: yaml
    exempt: {trace: needs a file of requests; see tests}
    samples: ["on=[n1]", each=2, rate=20/s, arrivals=fixed, "stages=[{for: 1s, to: 30/s}]"]
    forms:
      plain: {file: 'balancing.clients={@}', settings: each=1 rate=10/s, run: *trial}
  - name: plan, domains
    syntax: yaml
    samples:
      - "application={generated: {each: 2, links: 2}}"
      - duration=4s
      - "propose={every: 2s, timeout: 500ms}"
      - "limits=[{least: 3}]"
      - seeds=1
      - disk=20ms
    forms:
      plain:
        file: 'domains={@}'
        settings: "application={generated: {each: 3, links: 2}} duration=8s propose={every: 1s, timeout: 500ms}"
        run: simulate domains
  - name: plan, chains
    syntax: yaml
    elsewhere: {within: bounds a solver whose time is measured, detection: needs a failure; see src/experiments/experiment-kinds/src/chains}
    samples:
      - services=3
      - replicas=3
      - cores=2
      - actors=4
      - work=9ms
      - messageBytes=900000
      - withinRegion=1ms
      - bandwidth=1mbit
      - latencyFactor=2
      - bandwidthFactor=10%
      - within=1ms
      - "load={rate: 9/s}"
      - duration=2s
      - warmUp=500ms
      - detection=1s
      - "carbon=[1, 2, 3]"
      - corePower=99
    forms:
      plain:
        file: 'chains={@}'
        settings: "services=2 replicas=4 cores=1 work=50ms messageBytes=100000 load={rate: 60/s} duration=1s"
        run: simulate chains
  - name: plan, placement
    syntax: yaml
    exempt: {time: bounds a search whose time is measured; see src/experiments/experiment-kinds/src/placement}
    samples:
      - "services={alike: {count: 2, cpu: 100, memory: 1}}"
      - "nodes={cpu: 2000, memory: 1024}"
      - start=nowhere
      - overloadPrice=1
      - "weights={request: 1, response: 0}"
      - roundTrips=true
      - sameNode=1ms
    forms:
      plain:
        file: 'placement={@}'
        settings: "services={graph: shop.yaml} nodes={cpu: 1000, memory: 1024} start=spread"
        run: &placement simulate placement
        exempt: {overloadPrice: this policy never overloads a node}
      exact:
        file: 'placement={@}'
        settings: "services={graph: shop.yaml} nodes={cpu: 1000, memory: 1024}"
        run: simulate placement exact
        only: overloadPrice
        keep: '"cost": .*'
  - name: plan, placement generated services
    syntax: yaml
    samples: [services=5, callers=all, application=2, kilobytes=900, cpu=300]
    forms:
      plain: {file: 'placement.services={generated: {@}}', settings: services=6 callers=1 kilobytes=100 cpu=500, run: *placement}
  - name: plan, placement identical services
    syntax: yaml
    samples: [count=4, cpu=600, memory=600, kilobytes=9]
    forms:
      plain: {file: 'placement.services={alike: {@}}', settings: count=3 cpu=500 memory=64, run: *placement}
  - name: plan, placement weights
    syntax: yaml
    samples: [request=0.9, response=0.9]
    forms:
      plain: {file: 'placement.weights={@}', settings: request=0.5 response=0.5, run: *placement}
  - name: plan, placement capacity
    syntax: yaml
    samples: [cpu=500, memory=64]
    forms:
      plain: {file: 'placement.nodes={each: {@}}', settings: cpu=1000 memory=1024, run: *placement}
  - name: plan, rescheduling
    syntax: yaml
    samples:
      - application=heavy.yaml
      - "nodes={cpu: 500, memory: 1024}"
      - pinned=[shop, cart, stock]
      - "services={cart: {replicas: 2}}"
      - clients=c
      - "services={cart: {replicas: 2, start: [a, c]}} routing=nearest"
      - start=random
      - duration=3s
      - warmUp=1s
      - "load={rate: 5/s}"
      - "loadTest={each: 1s, rates: [5/s]}"
      - "service={time: {fixed: 9ms}}"
      - application=timed.yaml cpuShare=100%
      - timeout=5ms
      - localRtt=3ms
      - startTime=900ms
      - "trigger={every: 1s, window: 1s, target: 9s, coolDown: 1s}"
      - traffic=calls
    forms:
      plain:
        setup: "sed 's/cpu: 500/cpu: 900/' shop.yaml > heavy.yaml; sed 's/to: stock, r.*: 9000/&, time: 300ms/' shop.yaml > timed.yaml"
        file: 'rescheduling={@}'
        settings: >-
          application=shop.yaml nodes={cpu: 1000, memory: 1024} pinned={shop: a} start=spread
          service={time: {fixed: 1ms}} duration=4s load={rate: 10/s} startTime=100ms
          trigger={every: 1s, window: 1s, target: 1ms, coolDown: 1s}
        run: &rescheduling simulate rescheduling
      # No move ends within the trial, unless `startTime` is short.
      lab:
        namespaces: true
        file: 'rescheduling={@}'
        settings: >-
          application=shop.yaml nodes={cpu: 2000, memory: 1024} pinned={shop: a} start=spread
          service={time: {fixed: 1ms}} duration=1s warmUp=0s load={rate: 4/s, arrivals: fixed}
          startTime=60s timeout=9s trigger={every: 300ms, window: 600ms, target: 1ms, coolDown: 60s}
        run: lab-trial pga
        only: pinned services duration load loadTest timeout startTime
        samples: ["pinned={shop: c}", duration=2s, "load={rate: 8/s, arrivals: fixed}", duration=5s startTime=1ms]
  - name: plan, rescheduling service
    syntax: yaml
    samples: ["time={fixed: 9ms}", cores=4, cpu=900]
    forms:
      plain: {file: 'rescheduling.service={@}', settings: "time={fixed: 60ms} cores=1", run: *rescheduling}
  - name: plan, rescheduling named service
    syntax: yaml
    exempt: {cpuShare: needs calls with times; see tests/lab/rescheduling.rs}
    samples: [replicas=2, "time={fixed: 9ms}", cores=4, start=a, "nodes=[c]"]
    forms:
      plain: {file: 'rescheduling.services.stock={@}', settings: "start=c time={fixed: 150ms} cores=1", run: *rescheduling}
  - name: plan, rescheduling load
    syntax: yaml
    exempt: {trace: needs a file of requests; see tests}
    samples: [rate=5/s, arrivals=fixed, "stages=[{for: 1s, to: 20/s}]", "mix={buy: 1}"]
    forms:
      plain: {file: 'rescheduling.load={@}', settings: rate=10/s arrivals=poisson, run: *rescheduling}
  - name: plan, rescheduling load test
    syntax: yaml
    samples: [each=2s, "rates=[9/s]", inFlight=1]
    forms:
      plain: {file: 'rescheduling.loadTest={@}', settings: "each=1s rates=[20/s]", run: *rescheduling}
  - name: plan, rescheduling trigger
    syntax: yaml
    samples: [every=700ms, target=9s, coolDown=2s window=2s, coolDown=3s, leastGain=100%, target=9s errors=1%]
    forms:
      plain:
        file: &trigger 'rescheduling.trigger={@}'
        settings: &eager every=1s window=1s target=1ms coolDown=1s
        run: *rescheduling
        exempt: {errors: no request fails}
      failing:
        setup: "printf ',a,b,c\\na,0,5,600\\nb,5,0,600\\nc,600,600,0\\n' > abc.csv"
        file: *trigger
        settings: *eager
        run: *rescheduling
        only: errors
