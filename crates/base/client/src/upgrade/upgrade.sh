#!/bin/sh
# Replaces the program of the daemon in whose data root this file is, as upgrade/upgrade.sh.
#
#   stage DIGEST OLDEST
#                     checks ./file-DIGEST, unpacks its program to PROGRAM.new, and prints that one's digest.
#                     The program must have at least the version OLDEST
#   install SECONDS   restarts the daemon with it, in the background. Unless the new daemon writes its process id
#                     to ./confirmed within that time, PROGRAM.previous is restored. The result is in ./state
#   recover PROGRAM UNIT
#                     rolls back an install that a reboot has interrupted. systemd runs it before the daemon
#   discard           removes all files but the result of an upgrade that has failed
#   forget            removes that result
set -eu
dir=$(dirname "$0")
PATH=$PATH:/usr/sbin:/usr/bin:/sbin:/bin

fail() { echo "$*" >&2; exit 1; }
is_alive() { [ -e "/proc/$1/exe" ]; }
program_of() { readlink "/proc/$1/exe" | sed 's/ (deleted)$//'; }
digest_of() { sha256sum <"$1" | cut -d ' ' -f 1; }
bytes_of() { od -An -tx1 -j "$2" -N "$3" "$1" | tr -d ' \n'; }
seconds() { cut -d . -f 1 /proc/uptime; }
set_state() { printf '%s\n' "$*" >"$dir/state.new" && sync "$dir/state.new" && mv "$dir/state.new" "$dir/state" && sync "$dir"; }
property() { systemctl show --value -p "$1" "$unit" 2>/dev/null; }
remove_files() { rm -f "$dir"/file-* "$dir/staged" "$dir/confirmed" "$program.new"; }
await_lock() { flock -w 5 "$dir/lock" true || fail "an upgrade of this node is in progress"; }

remove_recovery() {
    rm -f "/etc/systemd/system/$unit.d/skep-upgrade.conf"
    rmdir "/etc/systemd/system/$unit.d" 2>/dev/null || true
}

restore() {
    mv -f "$program.previous" "$program"
    sync "$(dirname "$program")"
    remove_files
    set_state "rolled-back $1"
}

if [ "$1" = recover ]; then
    program=$2 unit=$3
    flock -n "$dir/lock" true || exit 0
    set +e
    if grep -qx installing "$dir/state" && [ -e "$program.previous" ]; then restore "its host rebooted before it was confirmed"; fi
    remove_recovery
    systemctl daemon-reload
    exit
fi

pid=$(cat "$dir/../daemon.lock")
is_alive "$pid" || fail "the daemon does not run"
program=$(program_of "$pid")
arguments=$(tr '\0' '\n' <"/proc/$pid/cmdline" | tail -n +2)
unit=$(sed -n 's|.*/\([^/]*\.service\).*|\1|p' "/proc/$pid/cgroup" | head -n 1)
[ -n "$unit" ] && [ "$(property MainPID)" = "$pid" ] || unit=

# Replaces this shell by a command, followed by the daemon's arguments.
exec_with_arguments() {
    while IFS= read -r word; do set -- "$@" "$word"; done <<END
$arguments
END
    exec "$@" </dev/null 9>&-
}

kind_of() {
    case $(bytes_of "$1" 0 4) in
    213c6172) echo deb ;;
    edabeedb) echo rpm ;;
    1f8b*) echo archive ;;
    7f454c46 | 2321*) echo program ;;
    *) fail "the file is neither a program nor a .deb, .rpm or .tar.gz package" ;;
    esac
}

stage() {
    file=$dir/file-$1
    rm -f "$dir/staged" "$program.new"
    # Half a program may have filled the disk.
    trap '[ -e "$dir/staged" ] || rm -f "$program.new"' EXIT
    [ "$(digest_of "$file")" = "$1" ] || fail "the file does not have the digest $1"
    kind=$(kind_of "$file")
    [ "$kind" = program ] || [ "$program $unit" = "/usr/bin/skep skep.service" ] ||
        fail "its daemon is not /usr/bin/skep in skep.service, so it needs a program instead of a package"
    case $kind in
    deb) dpkg-deb --fsys-tarfile "$file" | tar -xO --wildcards '*usr/bin/skep' ;;
    rpm) rpm2archive - <"$file" | tar -xzO --wildcards '*usr/bin/skep' ;;
    archive) tar -xzO --wildcards '*/files/usr/bin/skep' <"$file" ;;
    program) cat "$file" ;;
    esac >"$program.new" || fail "the program cannot be unpacked to $program.new"
    chmod 755 "$program.new"
    # An emulator for another architecture may be installed.
    [ "$(bytes_of "$program.new" 0 2)" = 2321 ] || [ "$(bytes_of "$program.new" 18 2)" = "$(bytes_of "/proc/$pid/exe" 18 2)" ] ||
        fail "the program is not for $(uname -m): name one file for each architecture"
    said=$(timeout 60 "$program.new" daemon --version 2>&1) || said="exit code $?. $said"
    case $said in "skep version"*) ;; *) fail "the program is not skep, or does not run here: $(echo "${said:-it prints no version}" | head -n 1)" ;; esac
    version=$(echo "$said" | sed 's/^skep version \([^,]*\).*/\1/; q')
    printf '%s\n' "$2" "$version" | sort -V -c 2>/dev/null || fail "the program is skep $version, and this node needs $2 or newer for the swarm's data"
    said=$(arguments=$(printf '%s\n--validate' "$arguments"); exec_with_arguments timeout 60 "$program.new" 2>&1) ||
        fail "the program refuses this node's settings: $said"
    sync "$program.new"
    ln "$file" "$dir/staged"
    digest_of "$program.new"
}

install() {
    rm -f "$dir/state" "$dir/confirmed" "$program.previous"
    ln -L "/proc/$pid/exe" "$program.previous" 2>/dev/null || cp "/proc/$pid/exe" "$program.previous"
    sync "$program.previous"
    if [ -n "$unit" ]; then
        systemd-run --quiet --collect --description "Upgrade of skep" /bin/sh "$0" watch "$1"
    else
        setsid /bin/sh "$0" watch "$1" &
    fi
    end=$(($(seconds) + 30))
    until [ -e "$dir/state" ]; do
        [ "$(seconds)" -lt "$end" ] || fail "the upgrade script did not start"
        sleep 0.1
    done
}

# Waits so many seconds for the end of the daemon, and then kills it.
await_exit() {
    end=$(($(seconds) + $1))
    while is_alive "$pid" && [ "$(seconds)" -lt $((end + 30)) ]; do
        [ "$(seconds)" -lt "$end" ] || kill -KILL "$pid"
        sleep 0.1
    done
}

# Gives the daemon so many seconds to stop. Sets `pid` to that of the next one, or to 0.
restart() {
    if [ -n "$unit" ]; then
        pid=$(property MainPID)
        systemctl reset-failed "$unit" "${unit%.service}.socket" 2>/dev/null
        systemctl restart --no-block "$unit"
        await_exit "$1"
        stopped=$pid end=$(($(seconds) + 30))
        until pid=$(property MainPID); [ "$pid" != 0 ] && [ "$pid" != "$stopped" ]; do
            case $(property SubState) in auto-restart* | failed) return ;; esac
            [ "$(seconds)" -lt "$end" ] || return
            sleep 0.1
        done
        return
    fi
    if is_alive "$pid"; then kill -TERM "$pid"; fi
    await_exit "$1"
    # Another service manager may start it.
    sleep 2
    pid=$(cat "$dir/../daemon.lock")
    if [ "$(program_of "$pid")" != "$program" ]; then
        (exec_with_arguments setsid "$program") &
        pid=$!
    fi
}

roll_back() {
    [ -z "$unit" ] || log=$(journalctl -q -o short-unix -n 5 --since "@$started" "_SYSTEMD_UNIT=$unit" |
        sed "/\[$previous_pid]: /d; s/^[^]]*]: //")
    restore "$1
${log:-}"
    restart 5
    exit
}

await_confirmation() {
    end=$(($(seconds) + $1))
    until [ "$(cat "$dir/confirmed" 2>/dev/null)" = "${pid:-0}" ]; do
        is_alive "$pid" || roll_back "the new daemon exited"
        [ "$(seconds)" -lt "$end" ] || roll_back "the node was not confirmed as healthy within $1 s"
        sleep 0.3
    done
}

install_package() {
    case $1 in
    deb)
        # unattended-upgrades may hold the lock.
        end=$(($(seconds) + 60))
        until said=$(LC_ALL=C timeout 300 dpkg -i --force-confold "$dir/staged" 2>&1); do
            case $said in *"locked by another process"*) [ "$(seconds)" -lt "$end" ] && sleep 2 && continue ;; esac
            fail "$said"
        done
        ;;
    # RPM 6 refuses unsigned packages. The signature of a release is beside its files, and `stage` has checked the digest.
    rpm) timeout 300 rpm -U --nosignature --replacepkgs --oldpackage --nodeps "$dir/staged" ;;
    archive) mkdir -p "$dir/tree" && cd "$dir/tree" && tar -xzf ../staged --strip-components 1 && timeout 300 ./install.sh ;;
    esac
}

add_recovery() {
    settings=/etc/systemd/system/$unit.d
    mkdir -p "$settings"
    printf '[Service]\nExecStartPre=-/bin/sh "%s" recover "%s" %s\n' "$0" "$program" "$unit" >"$settings/skep-upgrade.conf"
    sync "$0" "$settings/skep-upgrade.conf" "$settings" /etc/systemd/system
    trap 'remove_recovery; systemctl daemon-reload' EXIT
}

watch() {
    exec 9>"$dir/lock"
    flock -w 10 9
    kind=$(kind_of "$dir/staged") started=$(date +%s) previous_pid=$pid
    set_state installing
    # From here on, no error may end the script before a daemon runs.
    set +e
    [ -z "$unit" ] || add_recovery
    # The daemon first answers the request that has started this.
    sleep 0.5
    mv -f "$program.new" "$program" || roll_back "$program cannot be replaced"
    restart 90
    await_confirmation "$1"
    # A package cannot be rolled back, so it is installed only now. It restarts the daemon again.
    if [ "$kind" != program ]; then
        said=$(install_package "$kind" 2>&1 9>&-) || roll_back "installing the package failed: $said"
        rm -rf "$dir/tree"
        pid=$(property MainPID)
        await_confirmation "$1"
    fi
    sync "$(dirname "$program")"
    remove_files
    rm -f "$program.previous"
    set_state "done"
}

case $1 in
stage) stage "$2" "$3" ;;
install) install "$2" ;;
watch) watch "$2" ;;
discard)
    await_lock
    remove_files
    rm -rf "$dir/tree"
    grep -qsvx "done" "$dir/state" || rm -rf "$dir"
    ;;
forget) await_lock && rm -f "$dir/state" ;;
*) fail "unknown step $1" ;;
esac
