# An encrypted swarm over the kernel's WireGuard: the switch, a relay, a restart, and the throughput beside a bare tunnel.
# kernel: own

### a: a manager
skep swarm init --encrypt=false --advertise-addr 192.0.2.1
tell TOKEN "$(skep swarm join-token -q worker)"
image web
skep network create -d overlay --attachable shared

### b: a worker
skep swarm join --token "$TOKEN" 192.0.2.1:2377
image web
skep run -d --name end --network shared --ip 10.0.1.102 web
umask 077; wg genkey >/root/key; tell KEY_B "$(wg pubkey </root/key)"

### c: another worker
skep swarm join --token "$TOKEN" 192.0.2.1:2377
image web
skep run -d --name end --network shared --ip 10.0.1.103 web
umask 077; wg genkey >/root/key; tell KEY_C "$(wg pubkey </root/key)"

### a: the swarm is switched, and the kernel encrypts
skep swarm update --encrypt
nsenter --net=/run/skep/netns/tunnel wg show all dump | grep -c 192.0.2 | grep -x 2
fails pgrep -f 'skep tunnel'
says "is encrypted, with an MTU of 1370" skep swarm doctor --all

### c: a bare tunnel, and a server at the end of each
ip link add bare type wireguard
wg set bare listen-port 51820 private-key /root/key peer "$KEY_B" endpoint 192.0.2.2:51820 allowed-ips 10.99.0.2
ip address add 10.99.0.3/24 dev bare; ip link set bare up
systemd-run iperf3 -s
systemd-run nsenter --net="$(skep inspect -f '{{.NetworkSettings.SandboxKey}}' end)" iperf3 -s

### b: the throughput of both
ip link add bare type wireguard
wg set bare listen-port 51820 private-key /root/key peer "$KEY_C" endpoint 192.0.2.3:51820 allowed-ips 10.99.0.3
ip address add 10.99.0.2/24 dev bare; ip link set bare up
eventually page_in end 10.0.1.103:80
container=$(skep inspect -f '{{.NetworkSettings.SandboxKey}}' end)
megabits() { "$@" -J -t 5 | jq -e '.end.sum_received.bits_per_second / 1e6 | round'; }
for round in 1 2 3; do
  echo "figure $(megabits nsenter --net="$container" iperf3 -c 10.0.1.103) Mbit/s between containers"
  echo "figure $(megabits iperf3 -c 10.99.0.3) Mbit/s in a bare tunnel"
done

### b: a blocked path is relayed, also while the daemon is stopped
nft 'table ip fault { chain in { type filter hook prerouting priority -400; ip saddr 192.0.2.3 drop; }; }'
eventually 60 page_in end 10.0.1.103:80
container=$(skep inspect -f '{{.NetworkSettings.SandboxKey}}' end)
systemctl stop skep.socket skep.service
says hello nsenter --net="$container" curl -sSm 5 10.0.1.103
systemctl start skep.socket skep.service
says hello nsenter --net="$container" curl -sSm 5 10.0.1.103

### a: the doctor shows the relay
eventually 60 says "is relayed by" skep swarm doctor --all

### b: the path is open again
nft delete table ip fault

### a: the swarm is switched back
skep swarm update --encrypt=false
fails test -e /run/skep/netns/tunnel

### b: containers still reach each other
page_in end 10.0.1.103:80
