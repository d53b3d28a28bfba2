# shellcheck shell=bash
# shellcheck disable=SC2016 # Backticks and variables in single quotes are meant.
# `longhaul ci` as a gate: whatever a test starts is delayed, or the job fails.
cat > compose.yaml <<END
x-idle: &idle {image: "busybox:1", command: [/bin/busybox, sleep, "1000"], stop_signal: SIGKILL}
services:
  api: {<<: *idle, labels: {longhaul.region: eu}}
  db:
    <<: *idle
    command: [/bin/busybox, sh, -c, "/bin/busybox sleep 2; /bin/busybox touch /tmp/ready; exec /bin/busybox sleep 1000"]
    healthcheck: {test: [CMD, /bin/busybox, test, -e, /tmp/ready], interval: 500ms, retries: 100}
    labels: {longhaul.region: eu}
  tests: {<<: *idle, command: [/bin/busybox, ping, -c, "1", db], profiles: [tests], labels: {longhaul.region: eu}}
  sidecar: {<<: *idle, command: [/bin/busybox, ping, -c, "1", db], profiles: [tests], network_mode: "service:api"}
  failing: {<<: *idle, command: [/bin/busybox, sh, -c, "echo its last words; exit 3"], profiles: [failing]}
END
echo 'services: {db: {labels: {longhaul.region: us}}, failing: {labels: {longhaul.region: us}}}' > compose.override.yaml
delayed='time=(8|9|1[0-9])[0-9]\.'

# The override file counts, health checks are awaited, and the test learns the project's name. The
# very first packet of each new container is delayed.
ci 0 --project job42 --timeout 3m --output results -- bash -ec '
    docker-compose exec -T db /bin/busybox test -e /tmp/ready
    docker-compose run --rm tests
    docker-compose run --rm sidecar
    docker-compose --profile tests up --exit-code-from tests tests
    docker run --rm --label longhaul.region=eu --network job42_default busybox:1 /bin/busybox ping -c 1 db
    docker-compose up --detach --scale api=2 --no-recreate api db
    until "$LONGHAUL" status > /dev/null; do sleep 0.1; done
    docker-compose exec -T --index 2 api /bin/busybox ping -c 1 db'
[ "$(said "$delayed" | wc -l)" = 5 ] || { cat said; exit 1; }
grep '"proved": true' results/ci.json
grep 'failures="0"' results/junit.xml
is_down

# A test on this machine gets the delays of its region, and a timeline changes them.
printf 'region,eu,us\neu,1,300\nus,300,1\n' > far.csv
printf 'apiVersion: longhaul/v1\ntimeline:\n  - {at: 0s, matrix: regions.csv}\n  - {at: 2s, matrix: far.csv}\n' > day.yaml
ci 124 --host-region eu --timeline day.yaml --timeout 8s -- bash -c '
    db=$(docker inspect --format "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}" "$(docker ps --quiet --filter label=com.docker.compose.service=db)")
    exec ping -i 0.2 "$db"'
said "$delayed"
said 'time=3[0-9][0-9] '
is_down

# Delays that vanish, and a container without any, fail a test that passes.
ci 2 -- "$LONGHAUL" clear
said 'cleared'
ci 2 --project shop -- docker run --rm --network shop_default busybox:1 /bin/busybox ping -c 1 db
said '`db` exchanged 2 packets without delays'

# A second job is refused, and leaves the first one's project alone.
ci 0 -- bash -c 'env -u LONGHAUL_HOLDER "$LONGHAUL" ci --matrix regions.csv --split-rtt halves -- true
    [ $? = 2 ] && docker-compose exec -T api /bin/busybox ping -c 1 db'
said 'is held by `longhaul ci`'
said "$delayed"

ci 2 --profile failing -- true
said 'its last words'
said 'service `failing` has exited with code 3'
is_down
echo "done"
