#!/bin/sh
# Downloads skep, verifies its signature, and installs it. A release publishes this script as install.sh.
set -eu
# shellcheck disable=SC1091 # the release inserts it here
. ./download.sh
version='@VERSION@' key='@KEY@' address=${SKEP_RELEASE_URL:-'@URL@'}
usage='usage: install.sh                  on a server, as root: the package, whose daemon starts
       install.sh --docker         the same, in place of Docker
       install.sh --client [DIR]   only the program, into DIR (default ~/.local/bin)'

has() { command -v "$1" >/dev/null; }
get() { download "$address" "$key" "$1"; }

install_client() {
    get "skep-$version-$system-$machine"
    chmod 755 "skep-$version-$system-$machine"
    mv -f "skep-$version-$system-$machine" "$1/skep"
    echo "Installed $1/skep"
    case :$PATH: in *":$1:"*) ;; *) echo "Add $1 to your PATH." ;; esac
}

# With an argument, also the package skep-docker.
install_server() {
    [ "$system" = linux ] || fail "servers need Linux: use --client"
    [ "$(id -u)" = 0 ] || fail "only root can install the package: use sudo, or --client"
    if has apt-get; then
        set -- "skep_${version}_$debian.deb" ${1:+"skep-docker_${version}_all.deb"}
        # A new server has old package lists, and may still be installing its updates.
        apt-get update </dev/null || true
        installer='apt-get install -y -o DPkg::Lock::Timeout=300'
    elif has dnf || has zypper; then
        installer="zypper install -y --allow-unsigned-rpm ${1:+--force-resolution}"
        ! has dnf || installer="dnf install -y ${1:+--allowerasing}"
        set -- "skep-$version-1.$machine.rpm" ${1:+"skep-docker-$version-1.noarch.rpm"}
    else
        get "skep-$version-$machine.tar.gz"
        tar -xzf "skep-$version-$machine.tar.gz"
        sh "./skep-$version-$machine/install.sh" "$@"
        return
    fi
    for file; do
        get "$file"
        set -- "$@" "./$file"
        shift
    done
    $installer "$@" </dev/null
}

# Nothing runs before the last line, so a download that breaks off does no harm.
main() {
    case $(uname -s)-$(uname -m) in
    Linux-x86_64) system=linux machine=x86_64 debian=amd64 ;;
    Linux-aarch64) system=linux machine=aarch64 debian=arm64 ;;
    Darwin-arm64) system=macos machine=aarch64 ;;
    *) fail "skep does not run on $(uname -sm)" ;;
    esac
    case $#:${1:-} in
    0: | 1:--docker) step=install_server ;;
    [12]:--client)
        mkdir -p "${2:-$HOME/.local/bin}"
        set -- "$(cd "${2:-$HOME/.local/bin}" && pwd)"
        step=install_client
        ;;
    *) fail "$usage" ;;
    esac
    folder=$(mktemp -d)
    trap 'rm -rf "$folder"' EXIT
    # apt reads the packages as a user of its own.
    chmod 755 "$folder"
    cd "$folder"
    $step "$@"
}

main "$@"
