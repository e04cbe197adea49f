# A worker with a volume is lost, and `skep node replace` puts a server that has only SSH in its place. The first server
# is the manager and the operator's machine, and shares a directory for the backups.
# install: nothing
# kernel: own

### a: the operator has the program, a key and a file share
remove_docker
set_up_operator
mkdir /backups
echo '/backups 192.0.2.0/24(rw,no_root_squash,no_subtree_check)' >/etc/exports
systemctl start nfs-server

### b: the future worker has the share
remove_docker
echo "$KEY" >>/root/.ssh/authorized_keys
mkdir /backups; mount 192.0.2.1:/backups /backups
tell WORKER "$(hostname)"

### c: the spare server has the share
remove_docker
echo "$KEY" >>/root/.ssh/authorized_keys
mkdir /backups; mount 192.0.2.1:/backups /backups

### a: the worker serves a page from a volume
skep swarm init ssh://root@192.0.2.1
skep node add ssh://root@192.0.2.2
skep node update --label-add data=yes "$WORKER"
echo RESTIC_PASSWORD=s3cret | skep secret create backup-keys -
mkdir /root/site; cd /root/site
web_root >root.tar
printf 'FROM scratch\nADD root.tar /\nEXPOSE 80\n%s\n' "$SERVE" >Dockerfile
cat >stack.yml <<'END'
services:
  web:
    build: .
    ports: ["8080:80"]
    volumes: ["pages:/www"]
    deploy:
      placement: {constraints: [node.labels.data==yes]}
volumes:
  pages:
    labels: {skep.backup: "@yearly", skep.backup.to: /backups/site, skep.backup.secret: backup-keys}
END
skep stack deploy --build --detach=false -c stack.yml site
eventually page 192.0.2.1:8080

### a: the page changes before and after a backup
skep service exec site_web sh -c 'echo "before the backup" >/www/index.html'
skep volume backup site_pages
skep service exec site_web sh -c 'echo "after the backup" >/www/index.html'
page 192.0.2.1:8080 "after the backup"

### b: the worker is lost
ip link set eth1 down
systemctl stop skep.socket skep.service

### a: the doctor names the command that replaces it
eventually 120 says "skep node replace $WORKER ssh://HOST" skep swarm doctor
eventually 60 says Down skep node ls

### a: one command replaces it, with the data of the backup
skep node replace --yes "$WORKER" ssh://root@192.0.2.3
for n in 1 3; do eventually page "192.0.2.$n:8080" "before the backup"; done
says "ready 192.0.2.3 map[data:yes]" skep node inspect -f '{{.Status.State}} {{.Status.Addr}} {{.Spec.Labels}}' "$WORKER"
[ "$(skep node ls -q | wc -l)" = 2 ]

### a: it can be repeated, and backups continue
says "nothing is left to do" skep node replace --yes "$WORKER" ssh://root@192.0.2.3
skep volume backup site_pages
eventually 60 skep swarm doctor

### c: reboot

### a: the new server still has the name and the data
eventually 120 page 192.0.2.3:8080 "before the backup"
[ "$(ssh 192.0.2.3 hostname)" = "$WORKER" ]
