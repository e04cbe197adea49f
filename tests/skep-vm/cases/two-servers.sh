# Two servers are one swarm: an overlay, an encrypted one, and the mesh, before and after a reboot.

### a: a swarm begins
skep swarm init --encrypt=false --advertise-addr 192.0.2.1
tell TOKEN "$(skep swarm join-token -q worker)"
image web

### b: the second server joins
skep swarm join --token "$TOKEN" 192.0.2.1:2377
image web

### a: services have a task on each, on a plain and on an encrypted network
eventually says Ready skep node ls --filter role=worker
skep network create -d overlay --attachable plain
skep network create -d overlay --attachable --opt encrypted sealed
skep service create --quiet --name web --mode global --network plain --network sealed --publish 8080:80 web
eventually says "2/2" skep service ls

### a: the page is there for this server and the other one
eventually page 192.0.2.1:8080
eventually page 192.0.2.2:8080

### b: also from there
eventually page 192.0.2.1:8080
eventually page 192.0.2.2:8080

### a: tasks on both answer over both networks
for network in plain sealed; do
  says hellohellohellohello skep run --rm --network "$network" web sh -c \
    'for i in 1 2 3 4; do curl -sSm 5 http://web/ || exit 1; done | tr -d "\n"'
done

### a: the encrypted network is never plain on the wire
seen() { tcpdump -nr /tmp/wire.pcap -A 2>/dev/null | grep -c hello || true; }
# What goes over the wire while pages are asked for on a network. AppArmor lets tcpdump have no file of another
# ending.
listen() {
  rm -f /tmp/wire.pcap
  tcpdump -ni eth1 -U --immediate-mode -w /tmp/wire.pcap not port 22 2>/tmp/listening &
  eventually grep -q listening /tmp/listening
  skep run --rm --network "$1" web sh -c 'for i in 1 2 3 4 5 6; do curl -sSm 5 http://web/; done'
  sleep 1; kill %1; wait %1 || true
}
listen sealed
says 4790 tcpdump -nr /tmp/wire.pcap
[ "$(seen)" = 0 ]
listen plain
[ "$(seen)" != 0 ]

### b: reboot

### b: the page is there again
eventually 90 page 192.0.2.2:8080

### a: the swarm is whole again
eventually 90 says "2/2" skep service ls
eventually page 192.0.2.2:8080
