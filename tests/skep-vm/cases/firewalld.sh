# firewalld lets containers pass, whoever starts first.

### a container and a service run
neighbour client 198.51.100 fd51
serve client
image web
skep run -d --name web -p 8080:80 web
eventually page_from client 198.51.100.1:8080

### firewalld starts later
systemctl start firewalld
eventually says docker0 firewall-cmd --zone=docker --list-interfaces
eventually page_from client 198.51.100.1:8080
eventually page_in web 198.51.100.9:80
page_in web 172.17.0.1:8080

### a reload and a restart of firewalld change nothing
firewall-cmd --reload
eventually says docker0 firewall-cmd --zone=docker --list-interfaces
eventually page_in web 198.51.100.9:80
systemctl restart firewalld
eventually says docker0 firewall-cmd --zone=docker --list-interfaces
eventually page_in web 198.51.100.9:80
page_from client 198.51.100.1:8080

### networks enter the zone and leave it
skep network create -o com.docker.network.bridge.name=own0 own
says own0 firewall-cmd --zone=docker --list-interfaces
skep run -d --name own --network own web
page_in own 198.51.100.9:80
skep rm -f own
skep network rm own
silent own0 firewall-cmd --zone=docker --list-interfaces

### an interface in a zone of the administrator's stays there
firewall-cmd --zone=internal --add-interface=own1
skep network create -o com.docker.network.bridge.name=own1 own
says own1 firewall-cmd --zone=internal --list-interfaces
skep network rm own
firewall-cmd --zone=internal --remove-interface=own1

### nothing is said to cut containers off
sleep 2
silent "cut" skep info

### a swarm says which ports to open
says "With firewalld" skep swarm init --advertise-addr 198.51.100.1
silent "a firewall blocks" skep swarm doctor
skep service create --quiet --name mesh -p 8081:80 web
eventually page_from client 198.51.100.1:8081 "[fd51::1]:8081"

### firewalld is there before the daemon
systemctl restart skep
eventually page_from client 198.51.100.1:8080 198.51.100.1:8081
says docker0 firewall-cmd --zone=docker --list-interfaces
