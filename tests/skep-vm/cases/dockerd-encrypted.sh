# An encrypted network between a skep node and a dockerd node, which encrypts with IPsec.
# kernel: own

### a: skep leads a swarm
skep swarm init --encrypt=false --advertise-addr 192.0.2.1
tell TOKEN "$(skep swarm join-token -q worker)"
image web
skep network create -d overlay --attachable --opt encrypted sealed

### b: a dockerd joins it
systemctl start docker.socket docker.service
CLI=/usr/bin/docker image web
/usr/bin/docker swarm join --token "$TOKEN" 192.0.2.1:2377

### a: its tasks and containers answer
eventually says Ready skep node ls --filter role=worker
skep service create --quiet --detach --name web --mode global --network sealed --publish 8080:80 web
eventually 120 says "2/2" skep service ls
skep run -d --name here --network sealed web
for task in $(skep service ps -q web); do
  address=$(skep inspect --type task --format '{{range .NetworksAttachments}}{{if eq .Network.Spec.Name "sealed"}}{{index .Addresses 0}}{{end}}{{end}}' "$task")
  eventually 60 page_in here "${address%/*}:80"
done
for _ in 1 2 3 4; do page_in here web:80; done
silent "encrypted network" skep info

### b: and those of skep answer there
/usr/bin/docker run -d --name there --network sealed web
for name in here web; do
  eventually 60 says hello /usr/bin/docker exec there curl -sS --max-time 5 "http://$name/"
done

### a: nothing of it is plain on the wire
tcpdump -ni eth1 -U --immediate-mode -w /tmp/wire.pcap not port 22 2>/tmp/listening &
eventually grep -q listening /tmp/listening
for _ in 1 2 3 4; do page_in here there:80; done
kill $!; wait $! || true
says ESP tcpdump -nr /tmp/wire.pcap
silent VXLAN tcpdump -nr /tmp/wire.pcap
silent hello tcpdump -nr /tmp/wire.pcap -A

### a: without its state a packet does not leave
ip xfrm state flush
rm -f /tmp/wire.pcap
tcpdump -ni eth1 -U --immediate-mode -w /tmp/wire.pcap port 4789 2>/tmp/listening &
eventually grep -q listening /tmp/listening
fails page_in here there:80
kill $!; wait $! || true
silent VXLAN tcpdump -nr /tmp/wire.pcap

### a: the daemon that restarts repairs that
systemctl restart skep
eventually 60 page_in here there:80
