# ufw lets containers pass, and a swarm says which ports it needs.

### a container runs behind ufw
neighbour client 198.51.100 fd51
serve client
image web
ufw allow 22/tcp
ufw --force enable
skep run -d --name web -p 8080:80 web
eventually page_from client 198.51.100.1:8080
page_in web 198.51.100.9:80

### a reload and a restart of ufw change nothing
ufw reload
eventually page_from client 198.51.100.1:8080
ufw --force disable
ufw --force enable
eventually page_from client 198.51.100.1:8080
eventually page_in web 198.51.100.9:80
silent "cut" skep info

### a swarm says which ports to open
says "With ufw" skep swarm init --advertise-addr 198.51.100.1
silent "a firewall blocks" skep swarm doctor
skep service create --quiet --name mesh -p 8081:80 web
eventually page_from client 198.51.100.1:8081 "[fd51::1]:8081"

### a rule that names a published port decides about it
ufw deny 8080:8081/tcp
eventually no_page_from client 198.51.100.1:8080 198.51.100.1:8081 "[fd51::1]:8081"
ufw insert 1 allow from 198.51.100.9
eventually page_from client 198.51.100.1:8080 198.51.100.1:8081

### DOCKER-USER applies too
iptables -I DOCKER-USER -s 198.51.100.9 -j DROP
no_page_from client 198.51.100.1:8080 198.51.100.1:8081
