# shellcheck shell=bash
# shellcheck disable=SC2016 # Backticks and variables in single quotes are meant.
# Runs the set-ups of product teams: Testcontainers, pytest-docker, and tests in containers.
mkdir -p image/bin
for program in "$(command -v redis-server)" "$LONGHAUL"; do
    ldd "$program" | grep -o '/[^ ]*' | xargs cp --dereference --parents --target-directory image
done
cp "$(command -v redis-server)" "$(command -v busybox)" image/bin
cp -r root/. image
for tool in sh nc sleep grep timeout test; do ln -s busybox image/bin/$tool; done
tar --directory image --create . | docker import --change 'CMD ["redis-server", "--protected-mode", "no"]' - redis:7

# The guide's recipe. The image of the reaper would need a registry.
cp "$SOURCE/tests/containers/test_cache.py" .
TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_HOST_OVERRIDE=127.0.0.1 TESTCONTAINERS_CONNECTION_MODE=docker_host \
    ci 0 --host-region eu --default-region us -- \
    env "PYTHONPATH=$PACKAGES:$SOURCE/clients/python" /usr/bin/python3 -B -m pytest -p pytest_longhaul.plugin test_cache.py
said '`partition between host and all others` affected'

# The recipe for pytest-docker, without the job's variables as under tox.
mkdir tests
cp "$SOURCE/tests/containers/docker_conftest.py" tests/conftest.py
cat > tests/docker-compose.yml <<'END'
services:
  db: {image: "redis:7", ports: ["127.0.0.1::6379"], stop_signal: SIGKILL, labels: {longhaul.region: us}}
END
cat > tests/test_db.py <<'END'
import time, pytest, redis

# Compose 1 has another name, lacks --wait, and needs Debian's version of the `docker` package.
@pytest.fixture(scope="session")
def docker_compose_command(): return "env -u PYTHONPATH docker-compose"
@pytest.fixture(scope="session")
def docker_setup(): return ["up --build -d"]

def test_db(docker_services, lab):
    db = redis.Redis("127.0.0.1", docker_services.port_for("db", 6379), socket_timeout=2, retry=None)
    db.ping()
    start = time.monotonic()
    db.ping()
    assert time.monotonic() - start >= 0.079
    with lab.partition("db"), pytest.raises(redis.TimeoutError):
        db.ping()
END
ci 0 --compose tests/docker-compose.yml --host-region eu -- \
    env -u LONGHAUL_PROJECT -u LONGHAUL_HOLDER -u LONGHAUL_LAB "PYTHONPATH=$PACKAGES:$SOURCE/clients/python" \
    /usr/bin/python3 -B -m pytest -p pytest_longhaul.plugin --rootdir . tests
is_down

# Faults without a geography, by published ports, and a write that must not outlive its test.
mkdir plain
cat > plain/compose.yaml <<'END'
services:
  db: {image: "redis:7", ports: ["127.0.0.1:16379:6379"], stop_signal: SIGKILL}
  cache: {image: "redis:7", ports: ["127.0.0.1:26379:6379"], stop_signal: SIGKILL}
END
cat > plain/test_ports.py <<'END'
import subprocess, pytest, redis

def connect(port): return redis.Redis("127.0.0.1", port, socket_timeout=3.5, retry=None)

def test_published_port(lab):
    with lab.reject(16379):
        pytest.raises(redis.ConnectionError, connect(16379).ping)
        assert connect(26379).ping()
    with lab.partition("host", "cache", only=26379, hang=True):
        pytest.raises(redis.TimeoutError, connect(26379).ping)
    with pytest.raises(Exception, match="port 6379 of `db`"):
        lab.partition("host", only=16379)

def test_abandoned_write(lab):
    with connect(16379) as db:
        db.ping()
        lab.partition("db")
        pytest.raises(redis.TimeoutError, db.incr, "orders")

def test_nothing_is_left_to_send(lab):
    listing = subprocess.check_output(["ss", "-Htn", "state", "fin-wait-1", "dport", "6379"], text=True)
    assert all(int(line.split()[1]) <= 1 for line in listing.splitlines())
    assert connect(16379).ping()
END
(cd plain && "$LONGHAUL" ci -- env "PYTHONPATH=$PACKAGES:$SOURCE/clients/python" \
    /usr/bin/python3 -B -m pytest -p pytest_longhaul.plugin -p no:cacheprovider test_ports.py)

# A second copy of the project, and a crash.
cat > compose.yaml <<'END'
services:
  db:
    image: "redis:7"
    command: [sh, -c, "until test -e /end; do sleep 0.1; done; exit 3"]
    stop_signal: SIGKILL
    labels: {longhaul.region: us}
END
ci 2 --output results -- sh -c 'db=$(docker ps -q); docker exec "$db" sh -c ": > /end"; docker wait "$db"
    docker-compose -p copy up -d; docker-compose -p copy down'
said 'without delays in a second project, `copy`'
grep 'service `db` exited with code 3' results/ci.json

cat > compose.yaml <<'END'
services:
  db: {image: "redis:7", stop_signal: SIGKILL, labels: {longhaul.region: us}}
  tests:
    image: "redis:7"
    user: "1234"
    labels: {longhaul.region: eu}
    command: [sh, -ex, /test.sh]
    volumes: ["./test.sh:/test.sh", "$LONGHAUL_SOCKET:/run/longhaul.sock", "$LONGHAUL:/bin/longhaul:ro"]
END
cat > test.sh <<'END'
answers() { { echo ping; sleep 1; } | timeout 3 nc "$@" | grep -q PONG; }
longhaul partition tests db
if answers db 6379; then exit 1; fi
longhaul heal
longhaul partition tests db --only 6379
if answers db 6379; then exit 1; fi
timeout 10 nc db 6380 2>&1 | grep refused
longhaul heal
longhaul reject db:6379 --client tests
longhaul status | grep 'rejecting connections to db:6379 from tests'
nc db 6379 2>&1 | grep refused
longhaul reject db:6379 --client tests --clear
longhaul lab forward --client tests 7000:db:6379 &
until answers 127.0.0.1 7000; do sleep 0.1; done
longhaul clear 2>&1 | grep 'may only use'
END
chmod 644 test.sh
ci 0 --timeout 2m -- docker-compose run --rm -T tests
said '`partition between tests and db` affected'
is_down

# The first run of this service fails, and a script hides that it will be run again.
mkdir -m 777 runs
cat > compose.yaml <<'END'
services:
  db: {image: "redis:7", stop_signal: SIGKILL, labels: {longhaul.region: us}}
  tests:
    image: "redis:7"
    labels: {longhaul.region: eu}
    command: [sh, -c, "until test -e /runs/go; do sleep 0.1; done; test -e /runs/one || { : > /runs/one; exit 1; }"]
    volumes: ["./runs:/runs"]
END
echo 'touch runs/go; docker wait "$(docker-compose ps -q tests)"; docker-compose up --exit-code-from tests' > test.sh
ci 2 -- sh test.sh
said 'service `tests` ran twice'
rm runs/one
ci 1 -- docker-compose up --exit-code-from tests

# Stands for Compose on Podman 4.3, which loses the exit code of a container that it removes.
printf '#!/bin/sh\ndocker-compose "$@" || true\n' > docker-compose
chmod +x docker-compose
ci 2 -- ./docker-compose run --rm -T db sh -c 'sleep 1; exit 3'
said 'of service `db`, ended with exit code 3'
ci 0 --require-traffic=no -- sh -c '! docker-compose run --rm -T db sh -c "sleep 1; exit 3"'
said 'warning: the test exited with 0, but'
echo "done"
