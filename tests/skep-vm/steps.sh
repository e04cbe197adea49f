# What the steps of a case have at hand. Sourced by bash before each.
set -o pipefail

# Ends the step at the first command that fails, and says which.
begin() {
  set -eE
  trap 'echo "FAILED: $BASH_COMMAND (exit code $?)"' ERR
}

# eventually [SECONDS] COMMAND...: runs a command until it succeeds, for 30 seconds if no time is given.
eventually() {
  local limit=30 end
  case $1 in [0-9]*) limit=$1; shift ;; esac
  end=$((SECONDS + limit))
  until "$@" >/tmp/last 2>&1; do
    if ((SECONDS >= end)); then echo "not within ${limit}s: $*"; cat /tmp/last; return 1; fi
    sleep 0.2
  done
}

# fails COMMAND...: succeeds when the command does not, and shows what it said.
fails() { if "$@"; then echo "succeeded: $*"; return 1; fi; }

# says TEXT COMMAND...: whether the command's output has the text.
says() {
  local text=$1 said; shift
  said=$("$@" 2>&1) || true
  [[ $said == *"$text"* ]] || { echo "no \"$text\" in what \"$*\" says: $said"; return 1; }
}

# silent TEXT COMMAND...: whether the command's output lacks the text.
silent() {
  local text=$1 said; shift
  said=$("$@" 2>&1) || true
  [[ $said != *"$text"* ]] || { echo "\"$text\" in what \"$*\" says: $said"; return 1; }
}

# page [ADDRESS [TEXT]]: whether a page is served there.
page() { says "${2:-hello}" curl -sS --max-time 5 "http://${1:-127.0.0.1:8080}/"; }

# tell NAME VALUE: a variable for all later steps, on the other server too.
tell() { printf '%s=%q\n' "$1" "$2" >>/run/told; }

# remove_docker: leaves a server on which Docker is not installed.
remove_docker() {
  dpkg --purge --force-depends docker.io >/dev/null; rm -f /usr/local/bin/docker
}

# set_up_operator: gives this server its own copy of the program and an SSH key. Later steps have the public key in KEY.
set_up_operator() {
  dpkg-deb -x /packages/skep_[0-9]*.deb /root/own
  tell PATH "/root/own/usr/bin:$PATH"
  ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
  printf 'StrictHostKeyChecking no\nLogLevel ERROR\n' >/root/.ssh/config
  cat /root/.ssh/id_ed25519.pub >>/root/.ssh/authorized_keys
  tell KEY "$(cat /root/.ssh/id_ed25519.pub)"
}

# web_root: writes an archive with busybox, curl, and the page "hello".
web_root() {
  local root; root=$(mktemp -d)
  mkdir -p "$root"/{bin,tmp,www}
  cp --parents -L $(ldd /bin/busybox /usr/bin/curl | grep -o '/lib[^ ]*' | sort -u) "$root"
  cp /bin/busybox /usr/bin/curl "$root/bin/"
  for applet in $(busybox --list); do [ -e "$root/bin/$applet" ] || ln -s busybox "$root/bin/$applet"; done
  echo hello >"$root/www/index.html"
  chmod 755 "$root"
  tar -C "$root" -c .
  rm -rf "$root"
}

# What serves the page on port 80.
SERVE='CMD ["sh","-c","trap exit TERM; httpd -f -h /www & wait"]'

# image NAME: loads an image of these files, which serves the page. CLI is what loads it.
image() { web_root | ${CLI:-skep} import -c "$SERVE" - "$1"; }

# neighbour NAME IPV4 IPV6: another machine, on a wire of its own. Given the first three numbers of a /24 and the
# beginning of a /64, this server is .1 and ::1 there, and the other .9 and ::9. Its way out is this server.
neighbour() {
  ip netns add "$1"
  ip link add "to-$1" type veth peer name eth0 netns "$1"
  ip addr add "$2.1/24" dev "to-$1"
  ip addr add "$3::1/64" dev "to-$1" nodad
  ip link set "to-$1" up
  ip -n "$1" link set lo up
  ip -n "$1" addr add "$2.9/24" dev eth0
  ip -n "$1" addr add "$3::9/64" dev eth0 nodad
  ip -n "$1" link set eth0 up
  ip -n "$1" route add default via "$2.1"
  ip -n "$1" route add default via "$3::1"
}

# from NAME COMMAND...: runs a command on a neighbour.
from() { local name=$1; shift; nsenter --net="/run/netns/$name" "$@"; }

# page_from NAME ADDRESS...: whether a neighbour gets the page at each of the addresses.
page_from() {
  local name=$1 address; shift
  for address; do says hello from "$name" curl -gsS --max-time 5 "http://$address/" || return 1; done
}

# no_page_from NAME ADDRESS...: whether it gets it at none of them.
no_page_from() {
  local name=$1 address; shift
  for address; do silent hello from "$name" curl -gsS --max-time 2 "http://$address/" || return 1; done
}

# page_in CONTAINER ADDRESS: whether a container gets a page from there.
page_in() { says hello skep exec "$1" curl -gsS --max-time 5 "http://$2/"; }

# serve NAME: a page on port 80 of a neighbour.
serve() {
  mkdir -p /tmp/www; echo hello >/tmp/www/index.html
  from "$1" busybox httpd -h /tmp/www
}
