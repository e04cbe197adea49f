# Beside an installed Docker, and then in its place.
# install: nothing

### Docker runs
systemctl enable --now docker.socket docker.service
CLI=/usr/bin/docker image web
/usr/bin/docker run -d --name theirs -p 8080:80 web
eventually page

### skep is installed beside it, and says what is shared
apt-get install -y /packages/skep_[0-9]*.deb >/tmp/said 2>&1
says "Docker runs here too" cat /tmp/said
image web
skep run -d --name ours -p 8081:80 web
eventually page
eventually page 127.0.0.1:8081
silent ours /usr/bin/docker ps
silent theirs skep ps

### both survive the other's restart
systemctl restart docker
/usr/bin/docker start theirs
eventually page
eventually page 127.0.0.1:8081
systemctl restart skep
eventually page
eventually page 127.0.0.1:8081

### skep takes Docker's place, also where others depend on it
apt-get install -y /packages/skep-docker_*.deb
silent "ii  docker.io" dpkg -l
mkdir -p p/DEBIAN
printf 'Package: needy\nVersion: 1\nArchitecture: all\nMaintainer: x <x@x>\nDescription: x\nDepends: %s\n' \
  'docker.io (>= 18.06) | docker-ce, docker-ce-cli (>= 5:20)' >p/DEBIAN/control
dpkg-deb -b p needy.deb
apt-get install -y ./needy.deb
says "Docker version 28" /usr/bin/docker --version
eventually says ours /usr/bin/docker -H unix:///run/docker.sock ps
systemctl restart docker
eventually page 127.0.0.1:8081

### Docker's paths lead to volumes and logs
skep run --name talker -v data:/data web sh -c 'echo kept | tee /data/file'
says kept cat /var/lib/docker/volumes/data/_data/file
says kept sh -c 'cat /var/lib/docker/containers/*/*-json.log'
says kept skep run --rm --mount type=bind,src=//var/lib/docker/volumes,dst=/v web cat /v/data/_data/file

### containers that mount a socket reach the daemon after its restart, its crash and an upgrade
for socket in /var/run/docker.sock /run/skep/skep.sock; do
  skep run -d --name "${socket##*/}" -v "$socket:/api.sock" web
done
for restart in 'systemctl restart skep' 'systemctl kill --kill-whom=main -s KILL skep' \
  'systemctl restart skep.socket skep.service' 'apt-get install -y --reinstall /packages/skep_[0-9]*.deb'; do
  $restart
  for name in docker.sock skep.sock; do
    eventually says OK skep exec "$name" curl -sS --max-time 5 --unix-socket /api.sock http://x/_ping
  done
done

### reboot

### it is Docker for everybody
eventually 60 says "Is the docker daemon running" /usr/bin/docker -H unix:///nowhere ps
eventually 60 says ours /usr/bin/docker ps -a
systemctl is-active docker
