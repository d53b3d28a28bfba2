# shellcheck shell=bash
# shellcheck disable=SC2016,SC2154 # The test sets `engine`, `network` and `image`.
# Containers are used as soon as the engine has started them, and no packet is early or lost.
printf 'region,eu,us\neu,1,80\nus,80,1\n' > regions.csv
echo 'services: {}' > compose.yaml
$engine network create --internal --subnet 10.89.7.0/24 "${network[@]}" backend
run() { $engine run --network backend --cap-add NET_RAW "$@"; }
service() { # NAME REGION OPTION...
    run --name "$1" --label com.docker.compose.project=shop --label "com.docker.compose.service=$1" \
        --label "longhaul.region=$2" "${@:3}"
}
idle=("${image[@]}" /bin/busybox sleep 1000)
probe=(/bin/busybox ping -c 1 -W 20 10.89.7.100)
service db us --detach --ip 10.89.7.100 "${idle[@]}"
service api eu --detach "${image[@]}" /bin/busybox ping -i 0.05 10.89.7.100
api=$($engine inspect --format '{{.State.Pid}}' api)
$engine run --detach --name proxy --stop-timeout 0 --network container:api --label com.docker.compose.project=shop "${idle[@]}"
"$LONGHAUL" apply --compose compose.yaml --project shop regions.csv --split-rtt halves > said 2>&1 &
apply=$!
until grep -q Ctrl-C said; do kill -0 $apply; sleep 0.1; done
{
    $engine stop --time 0 db
    $engine start db
    # The kernel drops the packets that wait for an ARP request from the time when `db` was down.
    nsenter --target "$api" --net ip neighbour flush all
    # BusyBox has room for 17 replies, which those to the held packets of the other ping would take.
    nsenter --target "$api" --net ping -n -c 1 -W 20 10.89.7.100
    service web eu --detach "${idle[@]}"
    $engine exec web "${probe[@]}"
    service sidecar eu --rm --pid container:api "${image[@]}" "${probe[@]}"
    run --rm --label com.docker.compose.project=shop "${image[@]}" /bin/busybox true
    run --rm --name plain "${image[@]}" "${probe[@]}" > /dev/null
} > replies || true
kill $apply
code=0
wait $apply || code=$?
$engine rm --force proxy
cat replies said
[ "$(grep -cE 'time=([89][0-9]|[0-9]{3,})[. ]' replies)" = 3 ]
[ $code = 1 ]
grep '`db` exchanged 2 packets without delays with `plain`' said
[ "$(grep -c '^warning: 2' said)" = 1 ]
echo "done"
