# An image that was built on one server runs on both, without a registry.

### a: a swarm begins
skep swarm init --advertise-addr 192.0.2.1
tell TOKEN "$(skep swarm join-token -q worker)"

### b: the second server joins
skep swarm join --token "$TOKEN" 192.0.2.1:2377

### a: Docker's command line builds, and makes a service of it
eventually says Ready skep node ls --filter role=worker
image web
mkdir shop && cd shop
printf 'FROM web\nRUN echo first >/www/index.html\n' >Dockerfile
export DOCKER_HOST=unix:///run/skep/skep.sock
docker build -t shop . && docker service create --quiet --name shop --replicas 6 -p 8080:80 shop 2>warnings
silent "could not be accessed" cat warnings
says sha256: skep service inspect --pretty shop

### b: it runs here
[ "$(skep ps -q | wc -l)" = 3 ]
for id in $(skep ps -q); do says first skep exec "$id" cat /www/index.html; done

### a: skep's command line rolls out the next build
cd shop
sed -i s/first/second/ Dockerfile
skep build -t shop . && skep service update --quiet --update-parallelism 0 --image shop shop

### b: also here
[ "$(skep ps -q | wc -l)" = 3 ]
for id in $(skep ps -q); do says second skep exec "$id" cat /www/index.html; done
