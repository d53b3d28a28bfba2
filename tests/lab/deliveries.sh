# shellcheck shell=bash
# Turns new namespaces into a machine with one other host, and runs deliveries.py there.
# Arguments: the user's ID, and the seeds.
set -eu
uid=$1
shift
PATH=/usr/sbin:/usr/bin:/sbin:/bin
as_user() { setpriv --reuid "$uid" --regid "$uid" --clear-groups /usr/bin/python3 deliveries.py "$@"; }

mount -t tmpfs -o mode=755 none /run
mount -t sysfs none /sys
chown "$uid:$uid" .
printf ',client,server\nclient,0,10\nserver,10,0\n' > net.csv
ip link set lo up
echo 1 > /proc/sys/net/ipv4/ip_forward
ip netns add far
ip link add wan type veth peer name wan netns far
ip address add 203.0.113.1/24 dev wan
ip link set wan up
ip route add default via 203.0.113.2
ip -n far address add 203.0.113.2/24 dev wan
ip -n far link set wan up

for seed in 0 "$@"; do
  as_user serve $((7200 + seed)) &
  nsenter --net=/run/netns/far /usr/bin/python3 deliveries.py serve $((7300 + seed)) &
done
for place in lab inside machine far; do
  as_user compare $place "$@"
done
