#!/bin/bash
# here.sh start FOLDER DISK NAME [NUMBER PEER]   an ordinary server in namespaces of this machine: systemd on the
#                                                disk that the emulator has too, with this machine's kernel
# here.sh stop FOLDER                            ends it
# FOLDER keeps what was changed on the disk, and in `init` the process id of its systemd. NUMBER is its last byte
# on the network that it shares with the server of the folder PEER.
set -euo pipefail
verb=$1 dir=$2
group=skep-vm-$(basename "$dir")

groups() { find /sys/fs/cgroup -maxdepth 2 -type d -name "$group"; }

# Its own cgroup in every hierarchy; where this machine has the second version there is one.
join_groups() {
  local root
  for root in /sys/fs/cgroup /sys/fs/cgroup/*/; do
    [ -e "$root/cgroup.procs" ] || continue
    mkdir -p "$root/$group"
    if [ -e "$root/cpuset.mems" ] && [ -e "$root/$group/cpuset.mems" ]; then
      cat "$root/cpuset.cpus" >"$root/$group/cpuset.cpus"
      cat "$root/cpuset.mems" >"$root/$group/cpuset.mems"
    fi
    echo $$ >"$root/$group/cgroup.procs"
    [ "$root" != /sys/fs/cgroup ] || return 0
  done
}

mount_groups() {
  local line controllers name
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then mount -t cgroup2 cgroup2 "$1"; return; fi
  mount -t tmpfs -o mode=755 tmpfs "$1"
  while IFS=: read -r line controllers _; do
    case $controllers in
    '') name=unified; mkdir "$1/$name"; mount -t cgroup2 cgroup2 "$1/$name" ;;
    name=*) name=${controllers#name=}; mkdir "$1/$name"; mount -t cgroup -o "none,$controllers" cgroup "$1/$name" ;;
    *) mkdir "$1/$controllers"; mount -t cgroup -o "$controllers" cgroup "$1/$controllers" ;;
    esac
  done </proc/self/cgroup
}

# The first process of the new namespaces: everything it mounts goes with it.
boot() {
  local disk=$3 name=$4 root=$dir/root device
  mount --make-rprivate /
  mkdir -p "$dir"/{disk,up,work,root}
  mount -o ro,loop,noload "$disk" "$dir/disk"
  mount -t overlay -o "lowerdir=$dir/disk,upperdir=$dir/up,workdir=$dir/work" overlay "$root"
  # Images are overlays, which cannot be stored on another one.
  [ -d "$dir/var" ] || cp -a "$dir/disk/var" "$dir/var"
  mount --bind "$dir/var" "$root/var"
  mount -t proc proc "$root/proc"
  mount -t sysfs -o ro sysfs "$root/sys"
  mount_groups "$root/sys/fs/cgroup"
  mount -t tmpfs -o mode=755 tmpfs "$root/dev"
  for device in null zero full random urandom tty; do
    touch "$root/dev/$device"; mount --bind "/dev/$device" "$root/dev/$device"
  done
  mkdir "$root"/dev/{pts,shm}
  mount -t devpts -o newinstance,ptmxmode=666 devpts "$root/dev/pts"
  ln -s pts/ptmx "$root/dev/ptmx"; ln -s /proc/self/fd "$root/dev/fd"
  mount -t tmpfs -o mode=755 tmpfs "$root/run"; mount -t tmpfs tmpfs "$root/tmp"
  # Settings of the kernel are this machine's, but for the network's.
  mount --bind "$root/proc/sys" "$root/proc/sys"; mount -o remount,ro,bind "$root/proc/sys"
  mount --bind /proc/sys/net "$root/proc/sys/net"
  echo "$name" >"$root/etc/hostname"
  printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$name" >"$root/etc/hosts"
  ip link set lo up
  ip link add eth0 type veth peer name out0; ip link set out0 up
  cd "$root"; mkdir -p old; pivot_root . old; umount -l /old
  exec env -i container=skep-vm PATH=/usr/sbin:/usr/bin /lib/systemd/systemd
}

start() {
  join_groups
  setsid unshare --mount --uts --ipc --pid --net --cgroup --fork "$0" boot "${@:2}" >"$dir/console" 2>&1 </dev/null &
  local parent=$! init= _
  for _ in {1..100}; do
    init=$(pgrep -P "$parent" || true)
    # Before that it is this script.
    [ -n "$init" ] && [ "$(cat "/proc/$init/comm")" = systemd ] && break
    sleep 0.1
  done
  [ -n "$init" ] || { cat "$dir/console"; exit 1; }
  echo "$init" >"$dir/init"
  [ $# -lt 6 ] || link "$init" "$5" "$6"
}

# A cable to the peer, if that runs; else the peer lays it when it starts.
link() {
  local own=$1 number=$2 peer
  peer=$(cat "$3/init" 2>/dev/null) && [ -e "/proc/$peer" ] || return 0
  nsenter -t "$own" -n ip link add eth1 type veth peer name eth1 netns "/proc/$peer/ns/net"
  nsenter -t "$own" -n ip addr add "192.0.2.$number/24" dev eth1
  nsenter -t "$peer" -n ip addr add "192.0.2.$((3 - number))/24" dev eth1
  nsenter -t "$own" -n ip link set eth1 up
  nsenter -t "$peer" -n ip link set eth1 up
}

stop() {
  local init _
  init=$(cat "$dir/init" 2>/dev/null) || return 0
  # With it ends all that runs in its namespaces.
  if [ "$(cat "/proc/$init/comm" 2>/dev/null)" = systemd ] && [ "$init" != 1 ]; then kill -9 "$init"; fi
  for _ in {1..100}; do [ -e "/proc/$init" ] || break; sleep 0.1; done
  for _ in 1 2 3 4 5; do
    groups | while read -r group; do find "$group" -depth -type d -exec rmdir {} + 2>/dev/null || true; done
    sleep 0.1
  done
  rm -f "$dir/init"
}

case $verb in start) start "$@" ;; boot) boot "$@" ;; stop) stop ;; *) exit 1 ;; esac
