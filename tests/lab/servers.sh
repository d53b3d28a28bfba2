#!/usr/bin/env bash
# Starts MariaDB, PostgreSQL, Redis and sshd with their defaults, and probes each 1,000 times. Their
# logs and counters must not change, and logins must work. production_targets.rs runs this in
# namespaces of its own.
host=192.0.2.1
ip address add $host dev lo
# MariaDB counts errors only for hosts whose address has a name.
printf '127.0.0.1 localhost\n%s server\n' $host > hosts
mount --bind hosts /etc/hosts
user=$(id -un)
unprivileged=()
mkdir postgresql
if [ "$(id -u)" = 0 ]; then
  unprivileged=(setpriv --reuid=nobody --regid=nogroup --clear-groups)
  chmod 755 . && chown nobody postgresql
  mount -t tmpfs tmpfs /run && mkdir /run/sshd
fi
postgresql=(/usr/lib/postgresql/*/bin)

mariadb-install-db --no-defaults --datadir="$PWD/mariadb" --user="$user" --skip-test-db > /dev/null
echo "CREATE USER app IDENTIFIED BY 'secret';" > users.sql
mariadbd --no-defaults --datadir="$PWD/mariadb" --user="$user" --socket="$PWD/mariadb.sock" \
  --init-file="$PWD/users.sql" > mariadb.log 2>&1 &
"${unprivileged[@]}" "${postgresql[0]}/initdb" --no-sync --username=app postgresql/data > /dev/null
"${unprivileged[@]}" "${postgresql[0]}/postgres" -D postgresql/data -k '' > postgresql.log 2>&1 &
redis-server > redis.log &
ssh-keygen -q -t ed25519 -N '' -f key
"$(command -v sshd)" -D -e -f /dev/null -p 2222 -h "$PWD/key" -o AuthorizedKeysFile="$PWD/key.pub" \
  -o StrictModes=no -o PidFile=none 2> sshd.log &

sql() { mariadb --no-defaults --host=$host --user=app --password=secret --silent --execute="$1"; }
log_in() {
  sql 'SELECT 1' && redis-cli ping &&
    "${postgresql[0]}/psql" --host=127.0.0.1 --username=app --command='SELECT 1' postgres &&
    ssh -F /dev/null -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -i key -p 2222 $host true
}
# Reading a total of connections adds one to it.
counters() {
  sql "SHOW GLOBAL STATUS WHERE variable_name IN ('Aborted_connects', 'Connections')" |
    awk -v reads="$1" '{ print $1, $1 == "Connections" ? $2 - reads : $2 }'
  redis-cli info stats | awk -F : -v reads="$1" '/^total_connections/ { print $1, $2 - reads }'
  cat mariadb.log postgresql.log redis.log sshd.log
}
eventually() { for _ in {1..600}; do "$@" && return; sleep 0.2; done; false; }

eventually log_in
eventually grep -q 'Disconnected from user' sshd.log
counters 1 > before
"$LONGHAUL" measure --probes 1000 --interval 1ms \
  --targets mariadb=$host:3306,postgresql=127.0.0.1:5432,redis=$host:6379,sshd=$host:2222
counters 2 > after
diff before after
log_in

# An empty connection does show.
: < /dev/tcp/$host/3306
has_counted() { sql "SHOW GLOBAL STATUS LIKE 'Aborted_connects'" | grep -v -x -F "$(awk '/^Aborted/ { print $1 "\t" $2 }' after)"; }
eventually has_counted
