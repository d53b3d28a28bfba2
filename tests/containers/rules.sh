# shellcheck shell=bash
# shellcheck disable=SC2016 # Backticks and variables in single quotes are meant.
# The test of `ci --user` changes the network through `ci`, without access to the engine.
cat > compose.yaml <<END
x-idle: &idle {image: "busybox:1", command: [/bin/busybox, sleep, "1000"], stop_signal: SIGKILL}
services:
  api: {<<: *idle, labels: {longhaul.region: eu}}
  db: {<<: *idle, labels: {longhaul.region: us}}
  sidecar: {<<: *idle, network_mode: "service:api"}
  later: {<<: *idle, profiles: [later], labels: {longhaul.region: eu}}
END
printf 'region,eu,us\neu,1,300\nus,300,1\n' > far.csv
printf 'apiVersion: longhaul/v1\ntimeline:\n  - {at: 0s, matrix: regions.csv}\n  - {at: 3s, matrix: far.csv}\n' > day.yaml
# Other users may be unable to reach the build folder.
chmod 755 .
touch longhaul
mount --bind "$LONGHAUL" longhaul
trap 'umount --lazy longhaul; end' EXIT
docker-compose up --detach
DB=$(docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "$(docker ps --quiet --filter label=longhaul.region=us)")
export DB
echo '0 65535' > /proc/sys/net/ipv4/ping_group_range

ci 0 --require-traffic=no --user nobody --host-region eu --timeline day.yaml --timeout 2m -- bash -exc '
    ./longhaul set host db --delay +100ms
    until ping -c 1 "$DB" | grep "time=4[0-9][0-9] "; do :; done
    ./longhaul partition later db
    if ./longhaul partition sidecar db; then exit 1; fi
    ./longhaul partition us
    ./longhaul set --clear
    ./longhaul set eu us --both --loss 0% --delay +100ms
    ping -c 1 -W 1 "$DB" | grep "100% packet loss"
    ./longhaul heal
    until ping -c 1 "$DB" | grep "time=5[0-9][0-9] "; do :; done'
said 'probes show that 2 paths'
said '`sidecar` has no network of its own'

# Without a matrix, all containers and the machine are nodes, with or without a label.
cat > plain.yaml <<END
x-idle: &idle {image: "busybox:1", command: [/bin/busybox, sleep, "1000"], stop_signal: SIGKILL}
services:
  web: {<<: *idle, labels: {longhaul.region: eu}}
  cache: *idle
END
plain() { "$LONGHAUL" ci --compose plain.yaml --project plain --tolerance 0%,30ms --timeout 1m "$@"; }
reach='cache=$(docker inspect --format "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}" "$(docker ps --quiet --filter name=plain.cache)")'
plain -- bash -exc "$reach"'
    ping -c 1 "$cache"
    ./longhaul partition host cache
    ping -c 1 -W 1 "$cache" | grep "100% packet loss"'
plain --rtt 300ms -- bash -exc "$reach"'
    until ping -c 1 "$cache" | grep "time=3[0-9][0-9] "; do :; done
    until docker exec "$(docker ps --quiet --filter name=plain.web)" /bin/busybox ping -c 1 "$cache" | grep "time=3[0-9][0-9]\."; do :; done'

# A user that `ci` was not given is refused.
ci 2 --host-region eu -- runuser --user nobody -- ./longhaul partition us
said 'this user may not change'
echo "done"
