# A server with Docker moves in, and back, through reboots and upgrades of Docker; at the end Docker goes.

### Docker runs containers of all kinds
mkdir /etc/systemd/system/docker.service.d
printf '[Service]\nExecStart=\nExecStart=/usr/sbin/dockerd -H fd:// --dns 192.0.2.53\n' >/etc/systemd/system/docker.service.d/startup.conf
systemctl daemon-reload
systemctl enable --now docker.socket docker.service
CLI=docker image web
docker tag web spare:1
docker run -d --name page --restart always -p 8080:80 web
docker run -d --name plain -v data:/data web
docker run -d --name off --restart unless-stopped web
docker stop off
docker exec plain sh -c 'echo kept >/data/file; echo kept >/own'
mkdir shop
cat >shop/docker-compose.yml <<'YML'
version: "3"
services:
  front: {image: web, restart: unless-stopped, ports: ["8081:80"], depends_on: [back]}
  back: {image: web, restart: always, volumes: ["stock:/stock"]}
volumes: {stock: {}}
YML
(cd shop && docker-compose up -d)
eventually page 127.0.0.1:8081
neighbour client 198.51.100 fd51
page_from client 198.51.100.1:8080 198.51.100.1:8081

### a service of systemd's has its container from Docker
cat >/etc/systemd/system/app.service <<UNIT
[Unit]
Requires=docker.service
After=docker.service
[Service]
ExecStart=$(command -v docker) run --rm --name app -p 8082:80 web
ExecStop=$(command -v docker) stop app
Restart=always
[Install]
WantedBy=multi-user.target
UNIT
for kind in BindsTo Requisite; do
  printf '[Unit]\n%s=docker.service\nAfter=docker.service\n[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n' \
    $kind >/etc/systemd/system/$kind.service
done
systemctl enable --now app BindsTo Requisite
eventually page 127.0.0.1:8082
# What there is at Docker's socket; the service re-creates its container each time.
cat >all <<'END'
docker ps -a --no-trunc --format '{{.ID}} {{.Names}} {{.Image}}' | grep -v ' app ' | sort
docker images --format '{{.ID}} {{.Repository}}:{{.Tag}}' | sort
docker volume ls -q | sort
END
tell BEFORE "$(bash all)"

### a dry run tells, and changes nothing
skep adopt --dry-run >said
says "Nothing has changed yet" cat said
silent "Docker is not managed by systemd" cat said
[ "$(bash all)" = "$BEFORE" ]
page

### a move that is killed while Docker stops can be called again
skep adopt >said &
eventually grep -q "Stopping Docker" said
kill -9 $!
skep adopt

### all of it runs with skep, which answers at Docker's socket
for port in 8080 8081 8082; do eventually page 127.0.0.1:$port; done
page_from client 198.51.100.1:8080 198.51.100.1:8081
[ "$(bash all)" = "$BEFORE" ]
says /var/lib/skep docker info --format '{{.DockerRootDir}}'
says kept docker exec plain cat /data/file /own
fails pidof dockerd
silent reat sh -c 'cd shop && docker-compose up -d'
for unit in docker BindsTo Requisite; do eventually systemctl is-active $unit; done
systemctl reload docker
says 192.0.2.53 docker run --rm web cat /etc/resolv.conf
says kept docker run --rm -v /var/lib/docker/volumes:/v web cat /v/data/_data/file

### nobody starts Docker: no administrator, no service that needs it, no upgrade
systemctl start docker.socket docker.service
systemctl restart docker app
apt-get install -y --reinstall /srv/docker.io_*.deb
fails pidof dockerd
[ "$(bash all)" = "$BEFORE" ]
for port in 8080 8081 8082; do eventually page 127.0.0.1:$port; done

### reboot

### it runs again with skep
for unit in docker BindsTo Requisite; do eventually 90 systemctl is-active $unit; done
for port in 8080 8081 8082; do eventually 90 page 127.0.0.1:$port; done
fails pidof dockerd
[ "$(bash all)" = "$BEFORE" ]
docker start plain
docker exec plain sh -c 'echo since >>/data/file; echo since >>/own'

### it goes back to Docker, with all that was written since
skep adopt --undo
systemctl is-active docker.socket docker.service
pidof dockerd
[ "$(bash all)" = "$BEFORE" ]
[ "$(docker exec plain cat /data/file /own | xargs)" = "kept since kept since" ]
for port in 8080 8081 8082; do eventually page 127.0.0.1:$port; done
neighbour client 198.51.100 fd51
page_from client 198.51.100.1:8080 198.51.100.1:8081
for unit in docker BindsTo Requisite; do eventually systemctl is-active $unit; done
silent web skep ps -a
[ "$(ls /etc/systemd/system/docker.service.d)" = startup.conf ]

### reboot

### it runs again with Docker
for port in 8080 8081 8082; do eventually 90 page 127.0.0.1:$port; done
says /var/lib/docker docker info --format '{{.DockerRootDir}}'
docker start plain

### it moves for good
skep adopt
echo y | skep adopt --finish >said
says "prevented from starting" cat said
[ "$(ls /var/lib/docker | xargs)" = "containers volumes" ]
says kept cat /var/lib/docker/volumes/data/_data/file
systemctl restart docker.socket docker.service
fails pidof dockerd
[ "$(bash all)" = "$BEFORE" ]
for port in 8080 8081 8082; do eventually page 127.0.0.1:$port; done

### when Docker's package goes, the data and its old paths stay
apt-get purge -y docker.io
eventually page
says kept docker run --rm -v data:/data web cat /data/file
systemctl restart skep
says kept cat /var/lib/docker/volumes/data/_data/file
[ "$(ls /etc/systemd/system/docker.service.d)" = startup.conf ]
[ ! -e /etc/systemd/system/docker.socket.d ]
[ ! -e /var/lib/skep/adopt ]

### installed again, Docker starts empty beside skep
apt-get install -y /srv/docker.io_*.deb
says /var/lib/docker /usr/bin/docker info --format '{{.DockerRootDir}}'
[ -z "$(/usr/bin/docker ps -aq)" ]
says page skep ps
systemctl restart skep
[ -z "$(/usr/bin/docker ps -aq)" ]
page
