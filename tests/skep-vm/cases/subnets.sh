# Networks leave the server the subnets that it uses itself.
# kernel: own

### the server's own networks have the subnets that come first
for net in 172.18 10.0; do
  ip link add "lan${net%.*}" type bridge
  ip addr add "$net.0.5/24" dev "lan${net%.*}"
  ip link set "lan${net%.*}" up
done
echo 'nameserver 172.19.0.53' >>/etc/resolv.conf
ip link add vpn0 type bridge
ip link set vpn0 up
ip route add 172.20.0.0/16 dev vpn0

### networks of this host get others
skep network create one
says 172.21. skep network inspect one

### and so do those of the swarm
skep swarm init --advertise-addr 10.0.2.15
silent '"10.0.0.0/24"' skep network inspect ingress
skep network create -d overlay two
silent '"10.0.2.0/24"' skep network inspect two
silent subnets skep swarm doctor

### what was asked for all the same is reported
skep network create -d overlay --subnet 10.0.0.0/24 three
eventually says "network three has the subnet 10.0.0.0/24" skep swarm doctor
