# Whether systemd runs here. In a chroot, or while an image is built, it does not.
lives() { [ -d /run/systemd/system ]; }

# Starts or restarts units, where the machine's policy lets packages do so (policy-rc.d on Debian).
invoke() {
    if command -v deb-systemd-invoke >/dev/null 2>&1; then deb-systemd-invoke "$@"; else systemctl "$@"; fi
}

# The files are in place: starts the service, or has it go on with the new program. Containers notice nothing.
begin() {
    getent group docker >/dev/null 2>&1 || groupadd --system docker
    command -v systemctl >/dev/null 2>&1 || return 0
    if [ "$1" = first ]; then systemctl enable --quiet skep.socket skep.service; fi
    lives || return 0
    /usr/lib/systemd/systemd-sysctl 50-skep.conf >/dev/null 2>&1 || true
    systemctl daemon-reload
    if systemctl is-active --quiet skep.service; then
        invoke restart skep.service || echo "skep does not run: 'journalctl -u skep' tells why" >&2
    elif systemctl is-enabled --quiet skep.service; then
        invoke start skep.socket skep.service || echo "skep does not run: 'journalctl -u skep' tells why" >&2
    fi
    if [ "$1" = first ] && systemctl is-active --quiet docker.service &&
        [ "$(systemctl show -P Id docker.service)" = docker.service ]; then
        cat <<'NOTE'
Docker runs here too, and goes on. skep has data, networks and a socket of its own:
  export DOCKER_HOST=unix:///run/skep/skep.sock     for clients that are to talk to skep
Both read /etc/docker/daemon.json while there is no /etc/skep/daemon.json, both are open to the group
docker, and a port of this host can be published by one of them only.
NOTE
    fi
}

# skep has Docker's names: the service does, and skep.socket listens on /run/docker.sock once it is restarted.
be_docker() {
    command -v systemctl >/dev/null 2>&1 || return 0
    systemctl enable --quiet docker.service || true
    lives || return 0
    systemctl daemon-reload
    if systemctl is-active --quiet skep.service; then
        invoke restart skep.socket skep.service || true
        invoke start docker.service || true
    elif systemctl is-active --quiet skep.socket; then
        invoke restart skep.socket || true
    fi
}

# Docker's names are free. Without its file the service would still count as active, and Docker's socket does not start then.
be_nobody() {
    if lives; then systemctl stop docker.service 2>/dev/null || true; fi
    unlink_data /var/lib/docker
}

# Removes the links and the mount from Docker's data root into skep's, wherever that is. A new dockerd must not reach skep's data.
unlink_data() {
    if [ -d "$1/volumes/_skep" ]; then
        umount -l "$1/volumes/_skep/volumes" 2>/dev/null || true
        rmdir "$1/volumes/_skep/volumes" "$1/volumes/_skep" || true
    fi
    for link in "$1"/volumes/* "$1"/containers/* "$1"/containers/*/*-json.log; do
        target=$(readlink "$link") || continue
        root=${target%"${link#"$1"}"}
        # skep's package may have been purged first.
        if [ "$root" != "$target" ] && { [ -e "$root/engine.lock" ] || [ "${root##*/}" = skep ]; }; then
            rm -f "$link" || true
        fi
    done
}

# The program is about to go: so do containers, networks, mounts and rules. Data stay.
end() {
    if lives; then systemctl stop skep.socket skep.service || true; fi
    skep daemon --tear-down || echo "skep left something behind, which is gone after a reboot" >&2
}

# Docker's program came or went. If it is gone, and a move from it is finished (skep adopt), the daemon takes away at its
# start what kept Docker from starting.
docker_changed() {
    if [ -e /etc/systemd/system/docker.service.d/skep-adopt.conf ] && ! command -v dockerd >/dev/null 2>&1 &&
        lives && systemctl is-active --quiet skep.service; then
        invoke restart skep.service || true
    fi
}

# Nothing is to be left but what belongs to Docker.
purge() {
    if command -v systemctl >/dev/null 2>&1; then
        systemctl disable --quiet skep.socket skep.service 2>/dev/null || true
    fi
    # After `skep adopt` the files of Docker's containers are here and nowhere else, until it is finished.
    root=$(cat /var/lib/skep/data-root 2>/dev/null) || root=/var/lib/skep
    if [ -e "$root/adopt/moved/journal" ] && ! grep -q '"stage":"Finished"' "$root/adopt/move.json"; then
        echo "$root stays, because it has what Docker ran. Install skep again, and call 'skep adopt --undo'" >&2
        return 0
    fi
    rm -rf /etc/skep /run/skep
    # Docker may start again, with what it has.
    rm -f /etc/systemd/system/*.d/*skep-adopt.conf
    rmdir /etc/systemd/system/docker.service.d /etc/systemd/system/docker.socket.d 2>/dev/null || true
    # What is mounted below it belongs to somebody else.
    rm -rf --one-file-system /var/lib/skep
}
