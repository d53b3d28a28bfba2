# shellcheck shell=bash
# The network around a lab, in a namespace that ends with this script: a machine whose default route leads to a server.
# Arguments: the command that runs a program as the user, then the program under test.
set -eu
as_user=$1
longhaul=$2
ip link set lo up
echo 1 > /proc/sys/net/ipv4/ip_forward
unshare --net sleep 300 &
server=$!
until [ "$(readlink "/proc/$server/ns/net")" != "$(readlink /proc/self/ns/net)" ]; do sleep 0.01; done
ip link add up0 type veth peer name up0 netns "$server"
ip address add 203.0.113.1/24 dev up0
ip link set up0 up
there() { nsenter --target "$server" --net "$@"; }
there ip address add 203.0.113.2/24 dev up0
there ip link set lo up
there ip link set up0 up
ip route add default via 203.0.113.2
mkdir -p site
echo "a page outside" > site/index.html
# Not by `there`: a function in the background is a subshell, whose end leaves its command running.
nsenter --target "$server" --net python3 -m http.server 80 --directory site > /dev/null 2>> requests &
web=$!
trap 'kill $web $server' EXIT
until curl -s -o /dev/null http://203.0.113.2/; do sleep 0.05; done
: > requests
state() { ip -o link show | cut -d : -f 2; ip -4 address; ip route; nft list ruleset; }
state > before
if [ "$3" = select ]; then
  for selector in --only=81 --except=203.0.113.2:80; do
    $as_user "$longhaul" wrap "$selector" --require-traffic=no --loss 100% -- curl -s --max-time 30 http://203.0.113.2/
  done
  $as_user "$longhaul" wrap --only 203.0.113.2 --loss 100% -- curl -s --max-time 1 http://203.0.113.2/ 2> notes || echo "code $?"
  grep 'met no packet' notes || true
  exit
fi
if [ "$3" = wrap ]; then
  $as_user "$longhaul" wrap --rtt 200ms -- curl -s --max-time 30 -w '%{time_total}\n' http://203.0.113.2/
  exit
fi
$as_user "$longhaul" lab up net.csv --detach --outside
uplink=$(pgrep -d , -f "$longhaul lab-uplink")
processes="$(echo "$uplink" | tr , ' ') $(pgrep -P "$uplink" || true)"
$as_user "$longhaul" lab exec a -- curl -s --max-time 10 http://203.0.113.2/
$as_user "$longhaul" lab exec b -- curl -s --max-time 10 http://203.0.113.2/
cut -d ' ' -f 1 requests | sort -u
# A closed port refuses the connection (7), and does not let it time out (28).
$as_user "$longhaul" lab exec a -- curl -s --max-time 10 http://203.0.113.2:81/ || echo "code $?"
# The way back into the lab is that of answers alone, and delays are those of the matrix.
$as_user "$longhaul" lab exec a -- curl -s -o /dev/null --max-time 10 -w '%{http_code}\n' http://b/ || true
if [ "$3" = killed ]; then
  kill -9 "$($as_user "$longhaul" lab list --json | python3 -c 'import json, sys; print(json.load(sys.stdin)["labs"][0]["holder"])')"
else
  $as_user "$longhaul" lab down
fi
left() {
  for process in $processes; do
    ps -o stat= -p "$process" | grep -qv Z && return
  done
  return 1
}
for _ in $(seq 500); do
  state > after
  cmp -s before after && ! left && break
  sleep 0.02
done
if left; then echo "a process is left"; fi
diff before after
