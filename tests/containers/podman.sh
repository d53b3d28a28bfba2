# shellcheck shell=bash
# Delays two containers of an inventory, and restarts one.
for name in one two; do podman run --detach --name $name --rootfs "$PWD/root" /bin/busybox sleep 1000; done
cat > shop.yaml <<END
apiVersion: longhaul/v1
testbed: shop
hosts:
  - {name: a, container: one}
  - {name: b, container: podman/two}
END
printf ',a,b\na,0,30\nb,20,0\n' > net.csv
"$LONGHAUL" apply --hosts shop.yaml net.csv --for 5m
"$LONGHAUL" verify --hosts shop.yaml net.csv --output v
podman restart --time 0 two
address=$(podman inspect two --format '{{.NetworkSettings.IPAddress}}')
for _ in $(seq 100); do
    time=$(podman exec one /bin/busybox ping -c 1 "$address" | sed -n 's/.*time=\([0-9]*\).*/\1/p')
    if [ "${time:-0}" -ge 50 ]; then break; fi
    sleep 0.1
done
[ "$time" -ge 50 ]
"$LONGHAUL" clear --hosts shop.yaml
echo "done"
