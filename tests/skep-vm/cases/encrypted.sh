# Encrypted networks over the kernel's WireGuard, behind firewalls that refuse what no rule lets in.

### a: firewalld lets the swarm's ports in
ip link set eth1 up
systemctl start firewalld
says "source address=NODE_IP port port=4789" skep swarm init --encrypt=false --advertise-addr 192.0.2.1
tell TOKEN "$(skep swarm join-token -q worker)"
firewall-cmd --add-port=2377/tcp --add-port=7946/tcp --add-port=4790/udp
firewall-cmd --add-rich-rule='rule family=ipv4 source address=192.0.2.2 port port=4789 protocol=udp accept'
image web

### b: ufw lets them in
ufw allow 22/tcp
ufw --force enable
says "ufw allow from NODE_IP to any port 4789" skep swarm join --token "$TOKEN" 192.0.2.1:2377
image web

### a: the doctor tells which way is closed
skep network create -d overlay --attachable --opt encrypted sealed
skep service create --quiet --name web --mode global --network sealed web
eventually 60 says "2/2" skep service ls
eventually 60 says "4790/udp" skep swarm doctor

### b: the ports are opened as it says
ufw allow 4790/udp
ufw allow from 192.0.2.1 to any port 4789 proto udp

### a: tasks reach each other
skep run -d --name here --network sealed web
for task in $(skep service ps -q web); do
  address=$(skep inspect --type task --format '{{(index (index .NetworksAttachments 0).Addresses 0)}}' "$task")
  eventually page_in here "${address%/*}:80"
done
nsenter --net=/run/skep/netns/tunnel ip -br link | grep wg-
silent wg- ip -br link
