# The steps by which `swarm init ssh://` and `node add` prepare a server. Each can be repeated.
set -eu
umask 022
PATH=$PATH:/usr/sbin:/sbin
has() { command -v "$1" >/dev/null 2>&1; }

firewall() {
    if has ufw && LC_ALL=C ufw status | grep -q '^Status: active'; then
        echo ufw
    elif systemctl is-active --quiet firewalld 2>/dev/null; then
        echo firewalld
    fi
}

# A reload would drop rules that are not permanent.
firewalld() { firewall-cmd --quiet "$@" && firewall-cmd --quiet --permanent "$@"; }

step=$1
shift
case $step in
facts)
    echo "system=$(uname -s)"
    echo "machine=$(uname -m)"
    echo "connection=${SSH_CONNECTION:-}"
    echo "firewall=$(firewall)"
    [ ! -d /run/systemd/system ] || echo systemd=yes
    ! has skep || ! systemctl cat skep.service >/dev/null 2>&1 || echo skep=yes
    lock=/var/lib/skep/daemon.lock
    if [ -e $lock ] && [ "$(systemctl show --value -p MainPID skep.service 2>/dev/null)" = 0 ]; then
        flock -n $lock true || echo unmanaged=yes
    fi
    if grep -qsx dockerd /proc/[0-9]*/comm; then echo docker=running; elif has dockerd; then echo docker=installed; fi
    ;;
install) # DIGEST SYSCTL SOCKET SERVICE NEEDRESTART, with the program as input. The paths are those of the packages.
    trap 'rm -f /usr/bin/skep.new' EXIT
    cat >/usr/bin/skep.new
    echo "$1  /usr/bin/skep.new" | sha256sum -c >/dev/null
    chmod 755 /usr/bin/skep.new
    /usr/bin/skep.new daemon --version | grep -q '^skep version' || { echo "the program is not skep" >&2; exit 1; }
    sync /usr/bin/skep.new
    mv /usr/bin/skep.new /usr/bin/skep
    has docker || ln -s skep /usr/bin/docker
    getent group docker >/dev/null || groupadd --system docker
    mkdir -p /etc/skep /etc/needrestart/conf.d /usr/lib/sysctl.d /usr/lib/systemd/system
    printf %s "$2" >/usr/lib/sysctl.d/50-skep.conf
    printf %s "$3" >/usr/lib/systemd/system/skep.socket
    printf %s "$4" >/usr/lib/systemd/system/skep.service
    printf %s "$5" >/etc/needrestart/conf.d/skep.conf
    /usr/lib/systemd/systemd-sysctl 50-skep.conf >/dev/null 2>&1 || true
    sync -f /usr/lib/systemd/system
    ;;
start)
    systemctl enable --quiet skep.socket skep.service
    systemctl start skep.socket skep.service || { journalctl -q -o cat -n 10 -u skep >&2; exit 1; }
    ;;
hostname) # NAME
    hostnamectl set-hostname "$1" 2>/dev/null || { hostname "$1" && printf '%s\n' "$1" >/etc/hostname; }
    ;;
open) # FIREWALL OWN_ADDRESS RULE..., where a rule is PORT/PROTOCOL, or PORT@ADDRESS for UDP from that address.
    kind=$1 zone='' ports=''
    if [ "$kind" = firewalld ]; then
        device=$(ip -o address show to "$2" 2>/dev/null | awk '{ print $2; exit }')
        zone=$(firewall-cmd "--get-zone-of-interface=$device" 2>/dev/null) || zone=$(firewall-cmd --get-default-zone)
    fi
    shift 2
    for rule; do
        port=${rule%@*} source=${rule#*@}
        case $source in *:*) family=ipv6 ;; *) family=ipv4 ;; esac
        case $kind:$rule in
        ufw:*@*) ufw allow from "$source" to any port "$port" proto udp comment skep ;;
        ufw:*) ufw allow "$rule" comment skep ;;
        *@*) set -- "$@" "--add-rich-rule=rule family=$family source address=$source port port=$port protocol=udp accept" ;;
        *) ports="$ports --add-port=$rule" ;;
        esac
        shift
    done
    # shellcheck disable=SC2086 # a list of options
    [ -z "$ports" ] || firewalld "--zone=$zone" $ports
    [ $# = 0 ] || firewalld "--zone=$zone" "$@"
    ;;
esac
