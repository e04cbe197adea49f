# After a finished migration, skep-docker replaces Docker's packages.

### Docker is migrated
systemctl enable --now docker.socket docker.service
CLI=docker image web
docker run -d --name page --restart always -p 8080:80 -v data:/data web
docker exec page sh -c 'echo kept >/data/file'
skep adopt
skep adopt --finish --force

### its service, socket and paths outlast the replacement and the purge
apt-get install -y /packages/skep-docker_*.deb
systemctl is-active docker
dpkg --purge docker.io
systemctl restart docker
systemctl is-active docker
eventually says page /usr/bin/docker -H unix:///run/docker.sock ps
says kept cat /var/lib/docker/volumes/data/_data/file
page
