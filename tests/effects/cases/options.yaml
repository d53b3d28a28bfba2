# The forms of each command, and a sample for each option; see ../cases.rs. A sample that a form
# refuses or warns about passes, as long as the option has an effect in another form.
shared:
  - &abc-lab longhaul lab up abc.csv --name one --detach
  - &links-lab longhaul lab up links.yaml --name one --detach
  # What `status --json` says about the network.
  - &network '^file .*|"(does|state|shared|lab|from|to)": .*|^    "(from|node|link|between) .*'
  # Other machines do not answer, so only the first calls of ssh, Compose and kubectl are compared.
  - &hosts {settings: --hosts=hosts.yaml, only: --hosts, samples: [--hosts=edge.yaml], keep: '^file .*'}
  - &containers {settings: "--containers=web,db", only: --containers, samples: ["--containers=api,db"], keep: '^file .*'}
  - &compose {settings: --compose=compose.yaml, only: --compose --project, samples: [--compose=lab.yaml], keep: '^file .*'}
  - &cluster {settings: --kube, only: --context --kubeconfig, keep: '^file .*'}

elsewhere:
  --sheet: needs a workbook; see tests/commands
  --since --until --path: needs a recording; see tests/commands/trace_selection.rs
  --push --interface: acts once the hosts have answered; see tests/hosts
  --targets: needs hosts that answer; see tests/lab/targets.rs
  --limit: needs Ansible; see tests/hosts
  --host-region --project: acts on running containers; see tests/containers
  --map --no-protect --nodes-only --local-delay --object-name --namespace: acts once the cluster has answered
  --memory --syscall-cost --fsync-cost --env: needs a kernel for virtual time; see tests/lab
  --backend --node-backend: needs a kernel with netem; see tests

samples:
  - MATRIX=abc-slow.csv
  - "!MATRIX --example"
  - MATRIX=abc-rtt.csv --split-rtt=halves
  - --rows=receivers
  - --sheet=First
  - --since=1s
  - --until=1s
  - --path=a,b
  - --json=out.json
  - --output=out.txt
  - --json=net.csv --force
  - --name=other
  - --seed=7
  - --jitter=1ms
  - --loss=1%
  - --rate=100mbit
  - --backend=netem
  - --node-backend=a=netem
  - --line=central
  - --mtu=1400
  - --probes=4
  - --interval=11ms
  - --tolerance=7ms
  - --push
  - --hosts=hosts.yaml
  - --containers=web,db
  - --targets=127.0.0.1:9
  - --append=day.csv
  - --compose=compose.yaml
  - --project=other
  - --host-region=eu-west
  - --interface=eth1
  - --limit=edge
  - --context=other
  - --kubeconfig=compose.yaml
  - --selector=pool=edge
  - --pods=app=web
  - --namespace=other
  - --map=sorted
  - --local-delay=3ms
  - --object-name=other
  - --for=1m
  - --memory=512
  - --syscall-cost=5us
  - --fsync-cost=2ms
  - --env=NAME=value
  - --image=other:1
  - --pull-secret=registry
  - --tolerate=dedicated
  - --repetitions=3
  - --plot=out.svg
  - --to=json
  - --unit=us
  - --delimiter=tab
  - --to=tcconfig --node=n2
  - --to=tcconfig --node=n1 --device=wan0
  - --to=tcconfig --node=n1 --addresses=addresses.csv

subjects:
  - name: example
    forms: {plain: {settings: FOLDER=one, samples: [FOLDER=two]}}
  - name: doctor
    forms: {plain: {keep: '^file .*'}, hosts: *hosts}
  - name: schema
    forms: {plain: {settings: KIND=schedule, samples: [KIND=inventory]}}
  - name: completions
    forms: {plain: {settings: SHELL=bash, samples: [SHELL=fish]}}
  - name: man
    forms: {plain: {setup: echo text > longhaul.1, settings: FOLDER=one, samples: [FOLDER=two, FOLDER=. --force]}}
  - name: networks
    forms: {plain: {}}
  - name: policies
    forms: {plain: {samples: [NAME=proximity]}}

  - name: matrix check
    forms:
      plain: {settings: MATRIX=abc.csv --show, samples: ["!--show --show"]}
  - name: matrix stats
    forms: {plain: {settings: MATRIX=abc.csv, samples: [MATRIX=trade.csv --rows=receivers]}}
  - name: matrix show
    samples: [MATRIX=recorded.csv --since=1s, MATRIX=recorded.csv --until=1s, "MATRIX=recorded.csv --path=a,b"]
    forms: {plain: {settings: MATRIX=abc.csv, samples: [MATRIX=trade.csv --width=12, --colour=ansi256]}}
  - name: matrix plot
    samples: [--output=other.svg, --title=Other, --output=out.png --scale=1, --output=foreign.svg --force]
    forms:
      matrix: {setup: echo text > foreign.svg, settings: MATRIX=abc.csv --output=out.svg, samples: [--output=out.svg --scale=1]}
      links: {setup: echo text > foreign.svg, settings: MATRIX=links.yaml --output=out.svg}
  - name: history
    samples: [FILES=stale.jsonl, --check=noLostWrites]
    forms: {plain: {settings: FILES=history.jsonl}}

  - name: matrix diff
    samples:
      - FIRST=abc-slow.csv
      - SECOND=abc.csv
      - --tolerance=1s
      - FIRST=abc-rtt.csv SECOND=abc-rtt.csv --split-rtt=halves
      - FIRST=trade.csv SECOND=trade-heavy.csv --all
      - FIRST=net.csv SECOND=heavy.csv --rows=receivers
    forms: {plain: {settings: FIRST=abc.csv SECOND=abc-slow.csv}}
  - name: matrix convert
    samples:
      - MATRICES=abc-slow.csv
      - MATRICES=abc-rtt.csv --split-rtt=halves
      - MATRICES=formats/pairs.csv --split-rtt=halves --from=table
      - --latency-unit=us
      - --output=net.csv --force
      - MATRICES=links.yaml --ignore-unsupported
      - --to=tcconfig --node=b
      - --to=tcconfig --node=a --device=wan0
      - --to=tcconfig --node=a --addresses=addresses.csv
    forms:
      csv:
        settings: MATRICES=abc.csv
        samples: [MATRICES=formats/cloud.csv --split-rtt=halves --from=table]
      json: {settings: MATRICES=abc.csv --to=json, samples: [--to=gml]}
  - name: matrix generate random
    samples: [--nodes=2, --base=9ms, --addition=9ms, --output=net.csv --force]
    forms: {plain: {settings: --nodes=3}}
  - name: matrix generate regions
    samples: [--regions=2, --nodes=2, --adjacent=33ms, --step=33ms, --nodes=2 --local-delay=3ms, --output=net.csv --force, --to=tcconfig --node=r1-n1, --to=tcconfig --node=r1-n1 --device=wan0, --to=tcconfig --node=r1-n1 --addresses=addresses.csv]
    forms: {plain: {settings: --regions=3 --nodes=1}}
  - name: matrix generate cities
    samples:
      - CITIES=two-cities.csv
      - --base=9ms
      - --per-km=1us
      - --floor=90ms
      - --noise=5ms
      - --noise=5ms --seed=7
      - --output=net.csv --force
      - --to=tcconfig --node=oslo
      - --to=tcconfig --node=oslo --device=wan0
      - --to=tcconfig --node=oslo --addresses=addresses.csv
    forms: {plain: {setup: head -4 formats/cities.csv > two-cities.csv, settings: CITIES=formats/cities.csv}}
  - name: matrix generate pairs
    elsewhere: {--rows: a list of pairs has no rows}
    samples:
      - PAIRS=two-pairs.csv
      - "!--split-rtt --split-rtt=halves"
      - --output=net.csv --force
      - --to=tcconfig --node=oslo
      - --to=tcconfig --node=oslo --device=wan0
      - --to=tcconfig --node=oslo --addresses=addresses.csv
    forms: {plain: {setup: head -5 formats/pairs.csv > two-pairs.csv, settings: PAIRS=formats/pairs.csv --split-rtt=halves}}
  - name: matrix generate table
    samples:
      - TABLE=abc-slow.csv
      - TABLE=abc-rtt.csv --split-rtt=halves
      - --local-delay=1ms --nodes=2
      - --members=members.csv
      - --nodes=2 --local-delay=3ms
      - --output=net.csv --force
      - --members=members.csv --to=tcconfig --node=b
      - --members=members.csv --to=tcconfig --node=a --device=wan0
      - --members=members.csv --to=tcconfig --node=a --addresses=addresses.csv
    forms: {plain: {setup: 'printf "name,region\nb,a\na,b\n" > members.csv', settings: TABLE=abc.csv}}

  - name: verify
    samples: ["MATRIX=a,b --delay=7ms", "MATRIX=a,b --rtt=7ms"]
    exempt:
      --virtual: needs a kernel for virtual time; see tests/lab
      --line: changes how the temporary lab is built, not what it does
      --backend --node-backend: depend on the kernel; see tests/lab
      --example --rate --unshared: take seconds; see tests/lab
      --ipv6: changes only the probes; see tests/lab/verify.rs
    forms:
      lab:
        namespaces: true
        # Without an interval, a busy machine would choose a longer one.
        settings: MATRIX=ab.csv --probes=2 --interval=50ms --output=out
        samples: [MATRIX=abc.csv, --output=other]
        keep: '^file .*(result|out|net)\.(json|csv)$|"(digest|interval|probes|seed|tolerance)": .*|(not )?subtracted|^(loss|jitter)'
      running lab:
        namespaces: true
        setup: *abc-lab
        settings: MATRIX=abc.csv --probes=2 --interval=50ms --tolerance=1s --output=out
        only: --require-delays --name
        samples: [--name=one]
        keep: '; (in a temporary|on) lab'
      hosts: {<<: *hosts, settings: MATRIX=abc.csv --hosts=hosts.yaml}
      containers: {<<: *containers, settings: "MATRIX=abc.csv --containers=web,db"}
      cluster: {<<: *cluster, settings: MATRIX=abc.csv --kube}

  - name: lab up
    exempt: &lab-options
      --outside: changes the machine's routes; see tests/lab
      --keep-awake --line: change how exactly packets leave, not when they are due
      --backend --node-backend: depend on the kernel; see tests/lab
      --until-eof --detach: decide when the lab ends; see tests/lab
      --virtual: needs a kernel for virtual time; see tests/lab
    samples: [MATRIX=links.yaml --unshared, "MATRIX=a,b,c --delay=7ms", "MATRIX=a,b,c --rtt=7ms"]
    forms:
      detached:
        exempt: {--require-traffic --tolerance: need --until-eof; see tests/lab}
        namespaces: true
        settings: MATRIX=abc.csv --name=one --detach
        run: '@; code=$?; longhaul status --json; longhaul lab exec a -- ip link; longhaul lab down --all; exit $code'
        keep: '^file .*|"(does|shared|lab)": .*|mtu \d+'
  - name: lab run
    elsewhere: {--seed: needs a kernel for virtual time; see tests/lab}
    exempt: *lab-options
    samples: [MATRIX=links.yaml --unshared, "MATRIX=a,b,c --delay=7ms", "MATRIX=a,b,c --rtt=7ms", COMMAND=false, --timeout=1ms, --output=other]
    forms:
      plain:
        namespaces: true
        settings: >-
          MATRIX=abc.csv --output=out --require-traffic=no -- COMMAND=sh -c
          SCRIPT='longhaul status --json | tee $LONGHAUL_RESULTS/status; longhaul lab exec n1 -- ip link'
        keep: '^file .*status|"(does|shared)": .*|mtu \d+'
        exempt:
          --timeout: takes time; see tests/lab
          --require-traffic --tolerance: judge the traffic of a test; see tests/lab
  - name: lab exec
    exempt: {--user: needs root; see tests/lab}
    elsewhere: &lab-name {NAME --name: "selects a lab, and is refused if there is none of that name"}
    forms:
      plain: {namespaces: true, setup: *abc-lab, settings: NODE=a -- COMMAND=hostname, samples: [NODE=b, COMMAND=true]}
  - name: lab forward
    exempt: {"*": "runs until it is stopped, and is tested with connections in tests/lab/forward.rs"}
  - name: lab capture
    elsewhere: *lab-name
    samples: [NODE=b, --output=other.pcap, --output=net.csv --force]
    exempt: {--count --for: decide when the capture ends; see tests/lab/everyday.rs}
    forms:
      plain: {namespaces: true, setup: *abc-lab, settings: NODE=a --output=a.pcap --for=1s, keep: '^file .*|capturing on \w+'}
  - name: reject
    exempt: {"*": "changes only connections, with which tests/lab/reject.rs tests it"}
  - name: lab programs
    forms: {plain: {namespaces: true, setup: *abc-lab, samples: [NAME=other]}}
    elsewhere: *lab-name
  - {name: lab kill, exempt: &signals {"*": "changes only processes, with which tests/lab/programs.rs tests it"}}
  - {name: lab stop, exempt: *signals}
  - {name: lab pause, exempt: *signals}
  - {name: lab resume, exempt: *signals}
  - {name: lab restart, exempt: *signals}
  - name: lab list
    forms:
      plain:
        namespaces: true
        setup: for name in one other; do longhaul lab up ab.csv --name $name --detach; done
        samples: [NAME=other]
        keep: '^file .*|one|other'
  - name: lab down
    forms:
      plain:
        namespaces: true
        run: 'for name in one other; do longhaul lab up ab.csv --name $name --detach > /dev/null; done; @; code=$?; longhaul lab down --all > /dev/null; exit $code'
        settings: NAME=one
        samples: [NAME=other, "!NAME --name=other", "!NAME --all"]
  - name: ci
    exempt:
      --outside: changes the machine's routes; see tests/lab
      --user: needs root; see tests
      --require-traffic: needs a fault without traffic; see tests/lab
      --timeout: takes time; see tests
      --interval --seed --ipv6: changes only the probes, as for `verify`
    elsewhere:
      --compose --no-compose --matrix --delay --rtt --default-region --profile --build --wait-timeout --keep --volumes: acts on containers
    samples:
      - --lab=abc.csv
      - --lab=abc-rtt.csv --split-rtt=halves
      - --lab=links.yaml --unshared
      - --matrix=abc.csv
      - --delay=5ms
      - --rtt=10ms
      - --timeline=ab-trace.csv
      - --default-region=eu-west
      - --profile=extra
      - --wait-timeout=1s
      - --on=a
      - --output=other
      - COMMAND=false
    forms:
      lab:
        namespaces: true
        setup: printf 'time,from,to,delay\n0,a,b,9\n0,b,a,9\n' > ab-trace.csv
        settings: --lab=ab.csv --probes=2 --output=out --require-traffic=no -- COMMAND=sh -c SCRIPT='echo "on $(hostname)"; longhaul status --json'
        keep: '^file .*ci\.json|^on .*|"(does|shared|text|timeline)": .*|"sent": \d+'

  - name: apply
    exempt: {--backend --node-backend: depend on the kernel; see tests}
    elsewhere:
      --for --detach: acts on hosts; see tests/hosts
      --objects --from-creation: acts once the cluster has answered
      --name --example: must fit a running lab, and is refused otherwise
    samples: [MATRIX=links.yaml --unshared, "MATRIX=a,b,c --delay=7ms", "MATRIX=a,b,c --rtt=7ms"]
    forms:
      lab:
        namespaces: true
        setup: *abc-lab
        settings: MATRIX=abc-rtt.csv --split-rtt=halves
        samples: ["!--split-rtt MATRIX=abc-slow.csv", "!--split-rtt MATRIX=links.yaml --unshared", "!--split-rtt MATRIX=abc.csv --rows=receivers", "!--split-rtt --split-rtt=halves", "!--split-rtt MATRIX=a,b,c --delay=7ms", "!--split-rtt MATRIX=a,b,c --rtt=7ms"]
        run: longhaul apply abc-slow.csv > /dev/null 2>&1; @ && longhaul status --json
        keep: '^file .*|"(does|shared)": .*|all delays are cleared after'
        exempt: {--refresh: "acts on faults, which this lab lacks"}
      lab with a fault:
        namespaces: true
        setup: *abc-lab
        settings: MATRIX=abc-slow.csv
        only: --refresh
        run: export XDG_STATE_HOME=$PWD/state; longhaul set a b --loss 1% > /dev/null; @ && longhaul status --json
        keep: '"does": .*'
      hosts: {<<: *hosts, settings: MATRIX=abc.csv --hosts=hosts.yaml}
      containers: {<<: *containers, settings: "MATRIX=abc.csv --containers=web,db"}
      compose: {<<: *compose, settings: MATRIX=abc.csv --compose=compose.yaml}
      cluster: {<<: *cluster, settings: MATRIX=abc.csv --kube}
  - name: set
    exempt: &idle-fault {--require-traffic: needs a job; see tests/lab/void_jobs.rs}
    elsewhere: *lab-name
    samples: &path-options
      - FROM=c
      - TO=c
      - "!--delay --rtt=8ms"
      - --profile=lte
      - "--trace=rtt.csv"
      - "--trace=both.csv --path=b,a"
      - COMMAND=true
      - --delay=9ms
      - "!--delay --between=aws:us-east-1,eu-west-1"
      - --only=80
      - --except=80
      - --link=br
      - FROM=pair --region-file=regions.yaml
      - --jitter=2ms --distribution=normal
      - --jitter=2ms --jitter-correlation=50%
      - --spread=2ms
      - --jitter=2ms --keep-order=true
      - --loss=5% --burst-length=4
      - --loss=5% --loss-correlation=50%
      - "--bursts='{toBad: 1%, toGood: 30%, badLoss: 90%}'"
      - "--states='{p13: 1%, p31: 20%}'"
      - --loss=5% --per-packet=true
      - --loss=5% --per-packet=false
      - --duplicate=1%
      - --duplicate=1% --duplicate-correlation=50%
      - --corrupt=1%
      - --corrupt=1% --corrupt-correlation=50%
      - --reorder=1%
      - --reorder=1% --reorder-correlation=50%
      - --reorder=1% --gap=3
      - --rate=1mbit --queue=30ms
      - --up=5mbit
      - --down=5mbit
      - "!--delay --clear"
      - "!--delay --fail"
      - "!--delay --repair"
    forms:
      path:
        namespaces: true
        setup: *links-lab
        settings: FROM=a TO=b --delay=5ms
        run: &set longhaul apply links.yaml > /dev/null 2>&1; @ && longhaul status --json
        keep: *network
      node: {namespaces: true, setup: *links-lab, settings: FROM=a --up=9mbit, run: *set, keep: *network, samples: ["!--up --fail"]}
      link: {namespaces: true, setup: *links-lab, settings: --link=ab --delay=5ms, run: *set, keep: *network, samples: [FROM=a]}
      changed:
        namespaces: true
        setup: *links-lab
        settings: --link=ab
        only: --clear --repair
        run: longhaul set --link ab --fail > /dev/null; @; longhaul status --json
        keep: *network
      hosts: {<<: *hosts, settings: FROM=a TO=b --delay=5ms --hosts=hosts.yaml}
      containers: {<<: *containers, settings: "FROM=web TO=db --delay=5ms --containers=web,db"}
      cluster: {<<: *cluster, settings: FROM=a TO=b --delay=5ms --kube}
  - name: wrap
    exempt:
      --only --except --publish: change only connections; see tests/lab
      --name --capture: leave the network as it is; see tests/lab/wrap.rs
      --require-traffic --tolerance: judge the traffic of a test; see tests/lab
      --force: protects the file of --capture, as that of `lab capture`
    samples: *path-options
    forms:
      plain:
        namespaces: true
        setup: printf 'time,rtt,loss\n0,20,3%%\n' > rtt.csv; printf 'time,from,to,delay,loss\n0,a,b,9,1%%\n0,b,a,9,2%%\n' > both.csv
        settings: --delay=5ms --require-traffic=no -- COMMAND=longhaul STATUS=status JSON=--json
        keep: '"(does|downlink)": .*|^    "(from|node|link|between) .*'
  - name: partition
    exempt: *idle-fault
    samples: [--only=80, --except=80]
    elsewhere: *lab-name
    forms:
      lab:
        namespaces: true
        setup: *abc-lab
        settings: A=a B=b
        samples: [A=c, B=c]
        run: longhaul heal > /dev/null; @ && longhaul status --json
        keep: '^file .*|"(does|from|to|only|except)": .*|ends after'
      hosts: {<<: *hosts, settings: A=a --hosts=hosts.yaml}
      containers: {<<: *containers, settings: "A=web --containers=web,db"}
      cluster: {<<: *cluster, settings: A=a --kube}
  - name: heal
    samples: [--only=80]
    elsewhere: *lab-name
    forms:
      lab:
        namespaces: true
        setup: *abc-lab
        settings: A=a B=b
        samples: [A=c, B=c]
        run: for sides in 'a b' 'c b' 'a c' 'a b --one-way'; do longhaul partition $sides > /dev/null; done; @ && longhaul status --json
        keep: *network
      lab with ports:
        namespaces: true
        setup: *abc-lab
        only: --only
        run: for port in 80 81; do longhaul partition a b --only $port > /dev/null; done; @ && longhaul status --json
        keep: *network
      hosts: *hosts
      containers: *containers
      cluster: *cluster
  - name: clear
    elsewhere: *lab-name
    forms:
      lab: {namespaces: true, setup: *abc-lab, run: '@ && longhaul status --json', keep: *network}
      hosts: *hosts
      containers: *containers
      compose: *compose
      cluster: *cluster
  - name: panic
    exempt: {--dry-run: the other run would clear this machine; see tests}
    forms:
      hosts: {<<: *hosts, settings: --dry-run --hosts=hosts.yaml}
      containers: {<<: *containers, settings: "--dry-run --containers=web,db"}
      compose: {<<: *compose, settings: --dry-run --compose=compose.yaml}
      cluster: {<<: *cluster, settings: --dry-run --kube, only: --context --kubeconfig --kube, samples: ["!--kube --hosts=hosts.yaml --kube"]}
    elsewhere: {--selector --pods --kube: acts once the cluster has answered}
  - name: replay
    elsewhere:
      --for: acts on hosts; see tests/hosts
      --objects --from-creation: acts once the cluster has answered
      --name: selects a lab, and is refused if there is none of that name
      --measure --output --interval --tolerance --ipv6 --line --lab --detach: needs a replay in real time; see tests
    samples:
      - --repeat=2 --length=20s
      - --length=20s --repeat=2
      - --until=1s
      - --every=5s
      - --base=abc.csv
      - --path=b,a
      - --link=ar
      - --rate-trace=a,b=deliveries
    forms:
      trace:
        setup: &traces printf 'time,delay\n0,5\n2,9\n' > nameless.csv; printf 'time,rtt\n0,5\n' > trips.csv; seq 5 5 100 > deliveries
        settings: FILES=nameless.csv --base=abc-slow.csv --path=a,b --dry-run --json
        samples: [FILES=trips.csv --split-rtt=halves, FILES=trace.csv]
        exempt: &dry
          --dry-run: the other run needs a lab; see tests/lab
          --unshared --backend --node-backend: a dry run without a testbed builds nothing; see tests
      link trace:
        setup: *traces
        settings: FILES=nameless.csv --base=links.yaml --link=ab --dry-run --json
        samples: [FILES=trips.csv --split-rtt=halves, --base=abc.csv, FILES=trace.csv]
        exempt: *dry
      matrices:
        setup: *traces
        settings: FILES=abc.csv SECOND=abc-slow.csv --every=2s --dry-run --json
        samples: [FILES=abc-slow.csv, FILES=abc-rtt.csv SECOND=abc-rtt.csv --split-rtt=halves, --repeat=2]
        exempt: *dry
      schedule:
        setup: *traces
        settings: FILES=day.yaml --dry-run --json
        samples: [FILES=trace.csv, "--rate-trace=paris,oslo=deliveries"]
        exempt: *dry

  - name: status
    elsewhere: *lab-name
    forms:
      lab: {namespaces: true, setup: *abc-lab, keep: '^file .*'}
      hosts: *hosts
      containers: *containers
      compose: *compose
      cluster: *cluster
  - name: measure
    elsewhere: *lab-name
    forms:
      lab:
        namespaces: true
        setup: longhaul lab up ab.csv --name one --detach
        settings: --probes=2 --json
        samples: [--csv=out.csv]
        keep: '^file .*|"text": .*|"sent": \d+'
        exempt:
          --require-delays: changes nothing while there are delays
          --interval --seed --ipv6: changes only the probes, as for `verify`
      cleared lab:
        namespaces: true
        setup: longhaul lab up ab.csv --name one --detach; longhaul clear
        settings: --probes=2
        only: --require-delays
        keep: 'delays are missing'
      hosts: *hosts
      containers: *containers
      cluster: *cluster
  - name: watch
    elsewhere: *lab-name
    forms:
      lab:
        namespaces: true
        setup: longhaul lab up ab.csv --name one --detach
        settings: --rounds=1 --every=100ms --json
        samples: [--rounds=2]
        keep: '^file .*|"(round|sent)":\d+'
        exempt: {--every --tolerance --ipv6: change only times and verdicts; see tests/lab}

  - name: run
    exempt:
      --workers: changes only the duration
      --resume: continues an interrupted run; see tests/commands
      --example: takes minutes; see tests/commands/example_files.rs
    elsewhere:
      --containers: refused, as plans do not run in containers
      --hosts --compose --kube --context --kubeconfig --selector --pods: needs a plan for that testbed; see tests
      --shards --detach --engine-option --image: acts on a submitted job; see tests/commands
      --seeds --until-failure --no-shrink --record: needs a kernel for virtual time
    samples:
      - PLAN=other.yaml
      - --only=near
      - --output=other
      - --set=balancing.duration=3s
      - --trial=p0-t0-r1-s0
      - --shard=1/2
      - --engine=slurm
      - --shards=2
      - --engine-option=--partition=short
      - --seeds=2
      - --until-decided=4
    forms:
      simulation:
        setup: sed s/2s/3s/ small.yaml > other.yaml
        settings: PLAN=small.yaml --output=out
        keep: '^file .*\.(csv|json)$|^0,,three,.*'
  - name: plan check
    forms:
      plain: {settings: PLANS=small.yaml, samples: [PLANS=plan.yaml, --set=repetitions=5]}
  - name: plan new
    forms: {plain: {settings: KIND=balancing, samples: [KIND=chains, --output=net.csv --force]}}
  - name: report
    forms:
      plain:
        setup: &runs longhaul run small.yaml --output one; longhaul run small.yaml --output two --set 'balancing.service.time.exponential=50ms'
        settings: RUN=one --output=out
        samples: [RUN=two, --output=other, --width=85mm]
      recording: {settings: RUN=recorded.csv, only: --since --until --path --json --force}
      dated:
        setup: printf 'time,from,to,delay_ms,loss\n2026-01-01T00:00:00Z,a,b,5,0%%\n' > dated.csv
        settings: RUN=dated.csv
        only: --check
      checked:
        setup: printf 'time,from,to,delay_ms,loss\n2026-01-01T00:00:00Z,a,b,NaN,100%%\n' > dated.csv
        settings: RUN=dated.csv --check
        only: --changes
  - name: compare
    samples: [BEFORE=two, AFTER=one, --metric=p50, --tolerance=900%, --assume=deterministic]
    forms: {plain: {setup: *runs, settings: BEFORE=one AFTER=two}}
  - name: claims
    forms: {plain: {setup: *runs, settings: RUNS=one, samples: [RUNS=two, --output=out.md, --intro=abc.csv]}}
  - name: import
    exempt: {--delayed --rtt: need a pair of recordings; see tests/commands/traces.rs}
    forms:
      plain:
        setup: sed s/cart/basket/ spans.json > other.json
        settings: TRACES=spans.json --output=out.yaml
        samples: [TRACES=other.json, --output=other.yaml, --output=shop.yaml --force]
  - name: merge
    forms:
      plain:
        setup: for n in 1 2; do longhaul run small.yaml --output shard$n --shard $n/2; done
        settings: RUNS=shard1 SECOND=shard2 --output=out
        samples: ["!SECOND RUNS=shard2", --output=other]
        keep: '^file .*\.json$'
  - name: policy try
    samples: [PROGRAM=policies/place.py, --kind=placement, --replay=policies/talk.txt, --set=power=x]
    forms:
      plain: {setup: 'true', settings: -- INTERPRETER=python3 PROGRAM=policies/mine.py, keep: '^[^0-9\n]*'}

  - name: place
    elsewhere:
      --prometheus --metrics --names --over --by --pin --ignore-callers --count-collectors --allow-trade-offs --save --patch --prometheus-credentials --prometheus-cluster: acts once the cluster has answered; see tests
    samples:
      - --traffic=less.csv
      - --matrix=trade-heavy.csv
      - --matrix=trips.csv --split-rtt=halves
      - "!--capacities --capacities=nodes.yaml"
      - "!--services --services=services.yaml"
      - "!--current --current=current.yaml"
      - "!--traffic !--matrix !--capacities !--services !--current --example"
      - "!--traffic !--matrix !--capacities !--services !--current --kube"
      - --policy=search
      - --output=out.yaml
      - "!--policy --program='python3 policies/place.py'"
      - --policy=netmarks --set=rounds=0
      - --weights=1,0 --rows=receivers
      - --max-moves=1
      - --move-price=1000000
      - --overload-price=0.001
      - --weights=1,0
      - --policy=search --time-limit=1ns
      - "!--current --policy=random --seed=7"
      - --clients=n3
      - --service-time=3ms
      - --service-time=3ms --rate=90/s
      - --service-time=3ms --rate=200/s --cores=8
      - --service-time=3ms --rate=90/s --cpu-share=50%
      - --prometheus=monitoring/prometheus:9090
      - --metrics=istio
      - --names=abc.csv
      - --over=1m
      - --by=bytes
      - --pin=web
      - --ignore-callers=cron
      - --count-collectors
      - --allow-trade-offs
      - --save=saved
      - --patch=patch
      - --prometheus-credentials=formats
      - --prometheus-cluster=cluster=one
    forms:
      files:
        setup: "head -9 traffic.csv > less.csv; (echo '# kind: rtt'; grep -v '^#' trade.csv) > trips.csv"
        settings: --traffic=traffic.csv --matrix=trade.csv --capacities=nodes.yaml --services=services.yaml --current=current.yaml --policy=pga
        keep: '^file .*|^policy +\S+|^(cost|n\d| +[a-z]|[a-z-]+:).*'
      application:
        setup: "sed 's/to: stock, r.*: 9000/&, time: 8ms/' shop.yaml > timed.yaml"
        settings: --traffic=timed.yaml --matrix=trade.csv --capacities=nodes.yaml
        only: --clients --rate --service-time --cores --cpu-share
        keep: '^(time|Does) .*'
      cluster: *cluster
  - name: traffic
    exempt: {--kube: is required}
    forms: {cluster: *cluster}
    elsewhere: {"*": acts once the cluster has answered; see tests}
  - name: move
    exempt:
      --kube WORKLOAD FROM TO: is required
      MORE: takes three values; see tests/commands/move_cli.rs
      --steering: acts on running pods; see agents/cluster/tests
      --time-limit: bounds the same search as for `place`
    forms: {cluster: {<<: *cluster, settings: WORKLOAD=web FROM=a TO=b --kube}}
    elsewhere: {"*": acts once the cluster has answered; see tests}
  - name: manifests measure
    exempt: &same {--kubernetes: these objects are the same in all supported versions}
    forms: {plain: {samples: [--every=70s]}}
  - {name: manifests testbed, exempt: *same, forms: {plain: {}}}
  - name: manifests cronjob
    exempt: *same
    forms: {plain: {samples: [--schedule=@hourly, --for=2h, --map=sorted, --generator=python:3, --no-recording]}}
  - {name: manifests pods, exempt: *same, forms: {plain: {}}}
  - {name: manifests proxy, exempt: *same, forms: {plain: {}}}
  - {name: manifests metrics, exempt: *same, forms: {plain: {}}}
  - {name: manifests network-topology, exempt: *same, forms: {plain: {}}}
  - {name: manifests node-labels, exempt: *same, forms: {plain: {}}}
  - {name: manifests own-node-only, elsewhere: *same, forms: {plain: {samples: [--kubernetes=1.27]}}}
  - {name: manifests traffic, exempt: *same, forms: {plain: {}}}
  - name: manifests scheduler
    exempt: *same
    samples: [--scheduler-image=other:1, --policy=aco, --timeout=1s]
    forms:
      score: {samples: [--mode=decide]}
      decide: {settings: --mode=decide, samples: [--mode=score]}
  - name: manifests rescheduler
    samples:
      - --namespaces=shop
      - --kubernetes=1.27
      - --prometheus=http://prometheus.invalid
      - --prometheus-secret=secret
      - --prometheus-cluster=cluster=one
      - --prometheus-queries=queries
    forms:
      agents: {}
      prometheus: {settings: --prometheus=http://other.invalid}

  - {name: load, exempt: {"*": changes only requests; see tests}}
  - {name: service, exempt: {"*": changes only responses; see tests}}
  - {name: proxy, exempt: {"*": starts a server; see tests}}
  - {name: manager, exempt: {"*": starts a server; see tests}}
  - {name: bench lab, exempt: &bench {"*": "a benchmark takes too long, and its output is noise"}}
  - {name: bench inject, exempt: *bench}
  - {name: bench proxy, exempt: *bench}
  - {name: bench sim, exempt: *bench}
  - {name: bench place, exempt: *bench}
  - {name: bench files, exempt: *bench}
  - {name: bench virtual, exempt: *bench}
  - {name: kernel build, exempt: {--source: a build takes minutes; see tests}}
  - {name: kernel show}
