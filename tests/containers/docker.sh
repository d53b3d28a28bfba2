# shellcheck shell=bash
# shellcheck disable=SC2016 # Backticks and variables in single quotes are meant.
# Runs compose files with services in two regions.
cat > compose.yaml <<END
services:
  api: {image: "busybox:1", command: [/bin/busybox, sleep, "1000"], stop_signal: SIGKILL, labels: {longhaul.region: eu}}
  db: {image: "busybox:1", command: [/bin/busybox, sleep, "1000"], stop_signal: SIGKILL, labels: {longhaul.region: us}}
END

ci 2 --compose compose.yaml -- \
    bash -ec 'docker-compose exec -T api /bin/busybox ping -c 1 db
        db=$(docker-compose ps -q db)
        network=$(docker network ls --quiet --filter label=com.docker.compose.project)
        docker network disconnect "$network" "$db"
        docker network connect "$network" "$db"'
said 'time=[89]'
said 'delays were missing during the test'
is_down

ci 0 --compose compose.yaml -- docker-compose exec -T api /bin/busybox ping -c 1 db
# The manual uses the default tolerance.
sed 's/within 30 ms/within 5 % or 1 ms/' said | "$CONSOLE" compare docs/testbeds/containers.md 'sudo longhaul ci'

docker-compose up --detach
"$LONGHAUL" apply --compose compose.yaml regions.csv --split-rtt halves --for 5m
docker-compose restart --timeout 0 db
for _ in $(seq 100); do
    time=$(ping)
    if [ "${time:-0}" -ge 80 ]; then break; fi
    sleep 0.1
done
[ "$time" -ge 80 ]
"$LONGHAUL" clear --compose compose.yaml
[ "$(ping)" -lt 80 ]
docker-compose down --timeout 0

# The usual layout of networks, in which `web` cannot reach `db`.
cat > compose.yaml <<END
services:
  web: {image: "busybox:1", command: [/bin/busybox, sleep, "1000"], stop_signal: SIGKILL, labels: {longhaul.region: us}, networks: [front]}
  api: {image: "busybox:1", command: [/bin/busybox, sleep, "1000"], stop_signal: SIGKILL, labels: {longhaul.region: eu}, networks: [front, back]}
  db: {image: "busybox:1", command: [/bin/busybox, sleep, "1000"], stop_signal: SIGKILL, labels: {longhaul.region: us}, networks: [back]}
networks:
  front: {}
  back: {internal: true}
END
docker-compose up --detach
"$LONGHAUL" ci --compose compose.yaml --matrix regions.csv --split-rtt halves -- \
    bash -ec 'for name in web db; do docker-compose exec -T api /bin/busybox ping -c 3 -i 0.2 $name; done' > said
[ "$(grep -c 'min/avg/max = [89][0-9]\.' said)" = 2 ]
echo "done"
