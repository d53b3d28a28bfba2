# shellcheck shell=bash
# Turns new network, mount and PID namespaces into a stand-in for an ordinary machine, with one
# other host. Runs the tasks of wrap_machines.py there, into the files `plain` and `wrapped`.
# Arguments: the kind of machine, the user's ID, and the tasks.
set -eu
machine=$1
uid=$2
shift 2
umask 022
PATH=/usr/sbin:/usr/bin:/sbin:/bin
unset SSH_AUTH_SOCK
await() {
  for _ in $(seq 600); do "$@" > /dev/null 2>&1 && return; sleep 0.05; done
  echo "timed out: $*" >&2
  exit 1
}
as_user() { setpriv --reuid "$uid" --regid "$uid" --clear-groups "$@"; }
script=(/usr/bin/python3 wrap_machines.py)

# The stand-in has its own settings, and none of the real machine's daemons.
mount -t tmpfs -o mode=755 none /run
mount -t sysfs none /sys
mkdir -p /run/etc/ssh/ssh_config.d /run/etc/systemd /run/sshd /run/systemd
cp -a /etc/alternatives /etc/ld.so.cache /run/etc
mount --bind /run/etc /etc
printf '%s\n' "root:*:0:0::$PWD:/bin/sh" "user:*:1000:1000::$PWD:/bin/sh" \
  sshd:*:100:100::/:/bin/false systemd-resolve:*:101:101::/:/bin/false \
  nobody:*:65534:65534::/:/bin/false > /etc/passwd
echo '127.0.0.1 localhost' > /etc/hosts
echo 'hosts: files dns' > /etc/nsswitch.conf
echo 'nameserver 203.0.113.2' > /etc/resolv.conf
echo 'Include /etc/ssh/ssh_config.d/*.conf' > /etc/ssh/ssh_config
chown "$uid:$uid" .

ip link set lo up
echo 1 > /proc/sys/net/ipv4/ip_forward
ip netns add far
ip link add wan type veth peer name wan netns far
ip address add 203.0.113.1/24 dev wan
ip link set wan up
ip route add default via 203.0.113.2
ip -n far address add 203.0.113.2/24 dev wan
ip -n far link set wan up
far() { nsenter --net=/run/netns/far "$@"; }
far "${script[@]}" name-server 203.0.113.2 53 &
far "${script[@]}" serve-far &
ip route add unreachable 203.0.113.99

options=(--rtt 20ms)
case $machine in
  slow) options=(--rtt 100ms --down 4mbit) ;;
  bypassed) options=(--only 1 --loss 100%) ;;
  ipv6) ip address add 2001:db8::1/64 dev wan nodad ;;
  ubuntu)
    printf '%s\n' '[Resolve]' DNS=203.0.113.2 FallbackDNS= LLMNR=no MulticastDNS=no DNSSEC=no \
      > /etc/systemd/resolved.conf
    echo 0123456789abcdef0123456789abcdef > /etc/machine-id
    ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
    LD_LIBRARY_PATH=$(echo "$SYSTEMD_ROOT"/usr/lib/*/systemd) \
      PATH=$SYSTEMD_ROOT/lib/systemd:$SYSTEMD_ROOT/usr/lib/systemd systemd-resolved &
    ;;
  fedora)
    mkdir -p /etc/crypto-policies/back-ends
    echo 'Ciphers aes256-ctr' > /etc/crypto-policies/openssh.txt
    ln -s ../openssh.txt /etc/crypto-policies/back-ends/openssh.config
    printf 'Match final all\n\tInclude /etc/crypto-policies/back-ends/openssh.config\n' \
      > /etc/ssh/ssh_config.d/50-redhat.conf
    ;;
  docker) iptables -P FORWARD DROP ;;
  docker-without-forwarding)
    iptables -P FORWARD DROP
    echo 0 > /proc/sys/net/ipv4/ip_forward
    ;;
  docker-without-pasta)
    iptables -P FORWARD DROP
    mount --bind /dev/null "$(command -v pasta)"
    ;;
  container)
    "${script[@]}" name-server 127.0.0.11 5300 &
    iptables -t nat -A OUTPUT -d 127.0.0.11 -p udp --dport 53 -j DNAT --to 127.0.0.11:5300
    echo 'nameserver 127.0.0.11' > /etc/resolv.conf
    ;;
  *) exit 2 ;;
esac

ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" > /etc/ssh/ssh_known_hosts
as_user mkdir .ssh
as_user ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
cp .ssh/id_ed25519.pub .ssh/authorized_keys
echo 'KexAlgorithms curve25519-sha256' > /etc/ssh/sshd_config
far "$(command -v sshd)"
as_user git init -q -b main repository
as_user git -C repository -c user.name=a -c user.email=a@shop.test commit -q --allow-empty -m first
"${script[@]}" serve &
await test -e serving
await test -e serving-far
await test -e /run/sshd.pid
await getent hosts shop.test

run() {
  local file=$1
  shift
  # A relayed connection takes two descriptors, so the burst needs the usual, higher hard limit.
  local limit=1024
  [[ $* != *burst* ]] || limit=1024:4096
  as_user prlimit --nofile=$limit "$@" > "$file"
  if [[ $* == *last-data ]]; then
    await test -s received
    cat received >> "$file"
    rm received
  fi
}
run plain "${script[@]}" "$@"
run wrapped ./longhaul wrap --require-traffic=no --tolerance=100%,1min "${options[@]}" -- "${script[@]}" "$@"
as_user ./longhaul doctor >&2
