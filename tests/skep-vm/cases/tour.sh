# What users do on their first day, with the package alone.

### the daemon runs, and starts at boot
systemctl is-active skep.service skep.socket
systemctl is-enabled skep.service skep.socket
says "Server" skep version
silent "WARN" journalctl -u skep -p warning

### a swarm begins with one command
skep swarm init --advertise-addr 10.0.2.15
says "Leader" skep node ls

### a service serves a page
image web
skep service create --quiet --name web --replicas 2 --publish 8080:80 web
eventually page

### it is scaled
skep service scale web=4
says "4/4" skep service ls

### it is updated, and back
skep service update --quiet --env-add A=B --update-parallelism 2 web
says "A=B" skep service inspect web
skep service rollback --quiet web
silent "A=B" skep service inspect --format '{{json .Spec}}' web
eventually page

### a stack has a volume, a secret and a config
mkdir -p stack && cd stack
echo "from a config" >page.html
cat >stack.yml <<'YML'
services:
  shop:
    image: web
    ports: ["8081:80"]
    volumes: ["data:/data"]
    secrets: [key]
    configs: [{source: page, target: /www/index.html}]
volumes: {data: {}}
secrets: {key: {external: true}}
configs: {page: {file: ./page.html}}
YML
printf hush | skep secret create key -
skep stack deploy --detach=false -c stack.yml shop
eventually page 127.0.0.1:8081 "from a config"
id=$(skep ps -q --filter name=shop_shop)
says hush skep exec "$id" cat /run/secrets/key
skep exec "$id" sh -c 'echo kept >/data/file'

### the volume outlives its container
before=$(skep ps -q --filter name=shop_shop)
skep service update --quiet --force shop_shop
after=$(skep ps -q --filter name=shop_shop)
[ "$before" != "$after" ]
says kept skep exec "$after" cat /data/file

### all of it is removed
skep stack rm shop
skep service rm web
eventually silent shop skep ps
eventually silent web skep ps
skep swarm leave --force
says "inactive" skep info --format '{{.Swarm.LocalNodeState}}'
