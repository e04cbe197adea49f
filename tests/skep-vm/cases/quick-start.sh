# A swarm and a stack on three servers that have only SSH, and then upgrades under load. The first server is also the
# operator's machine, with its own copy of the program.
# install: nothing
# kernel: own

### a: the operator has the program and a key
remove_docker
set_up_operator

### b: a server with ufw
remove_docker
echo "$KEY" >>/root/.ssh/authorized_keys
ufw allow 22/tcp; ufw --force enable

### c: a server with firewalld, and a Docker that is off
echo "$KEY" >>/root/.ssh/authorized_keys
systemctl start firewalld

### a: three commands make an encrypted swarm
skep swarm init ssh://root@192.0.2.1
skep node add --manager ssh://root@192.0.2.2
skep node add --manager ssh://root@192.0.2.3
[ "$(skep node ls | grep -c 'Ready.*\(Leader\|Reachable\)')" = 3 ]
says "is encrypted, with an MTU of 1370" skep swarm doctor --all

### a: they can be repeated
says "a manager already" skep swarm init ssh://root@192.0.2.1
says "of this swarm already" skep node add --manager ssh://root@192.0.2.2
[ "$(skep node ls -q | wc -l)" = 3 ]

### a: a fourth deploys a built image with a domain, a hook, a secret variable and a nightly job
mkdir /root/shop; cd /root/shop
web_root >root.tar
echo s3cret >password.txt
printf '#!/bin/sh\n[ "$PASSWORD" = s3cret ] && echo migrated\n' >migrate; chmod +x migrate
printf 'FROM scratch\nADD root.tar /\nCOPY migrate /\nEXPOSE 80\n%s\n' "$SERVE" >Dockerfile
cat >stack.yml <<'END'
services:
  web:
    build: .
    environment: {PASSWORD: "secret://db-password"}
    ports: ["8080:80"]
    deploy:
      replicas: 3
      labels: {skep.http: shop.test, skep.pre-deploy: ./migrate}
  report:
    build: .
    command: echo reported
    deploy:
      mode: replicated-job
      labels: {skep.schedule: "0 3 * * *"}
secrets:
  db-password: {file: password.txt}
END
skep stack deploy --build --detach=false -c stack.yml shop
says migrated skep service history shop_web
says "03:00:00" skep service history shop_report
says s3cret skep service exec --slot 3 shop_web env
for n in 1 2 3; do eventually says hello curl -ksS --resolve "shop.test:443:192.0.2.$n" https://shop.test/; done
tell TASKS "$(skep service ps -q shop_web | sort | xargs)"

### a: requests go to every server, by the domain and by the port
cat >/root/load <<'END'
while sleep 0.1; do
  for n in 1 2 3; do
    curl -ksSfm 20 --resolve "shop.test:443:192.0.2.$n" https://shop.test/ "http://192.0.2.$n:8080/" || echo "$n at $(date)"
  done
done >/root/answers 2>&1
END
systemd-run --unit load sh /root/load

### a: the swarm is upgraded to a program
{ cat /root/own/usr/bin/skep; echo next; } >/root/next
skep swarm upgrade --monitor 5s /root/next
for n in 1 2 3; do says "$(sha256sum </root/next)" ssh 192.0.2.$n 'sha256sum </proc/$(systemctl show -P MainPID skep)/exe'; done

### a: a program that crashes, and one that hangs, are rolled back
for fault in 'exit 3' 'exec sleep 1000'; do
  printf '#!/bin/sh\ncase "$*" in *--v*) exec /usr/bin/skep "$@" ;; esac\n%s\n' "$fault" >/root/broken
  says "rolled back" skep swarm upgrade --monitor 5s --timeout 20s /root/broken
done
eventually says "rolled back" skep swarm doctor
for n in 1 2 3; do says "$(sha256sum </root/next)" ssh 192.0.2.$n 'sha256sum </usr/bin/skep'; done

### a: the swarm is upgraded to a package
skep swarm upgrade --monitor 5s /packages/skep_[0-9]*.deb
for n in 1 2 3; do says "ok installed" ssh 192.0.2.$n dpkg -s skep; done

### a: no request has failed, and no task has restarted
systemctl stop load
[ "$(grep -c hello /root/answers)" -gt 100 ]
fails grep -v hello /root/answers
[ "$(skep service ps -q shop_web | sort | xargs)" = "$TASKS" ]
eventually skep swarm doctor

### a: the context uses another manager while the first is off
systemctl stop skep.socket skep.service
eventually 60 says shop_web skep service ls
