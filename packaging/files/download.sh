fail() { echo "$*" >&2; exit 1; }

# download ADDRESS PUBLIC_KEY NAME: fetches a file of a release into the current directory, and verifies it.
download() {
    for tool in curl ssh-keygen; do
        command -v $tool >/dev/null || fail "$tool is needed to download and verify skep"
    done
    for name in SHA256SUMS SHA256SUMS.sig "$3"; do
        curl --fail --silent --show-error --location --connect-timeout 30 --speed-limit 1000 --speed-time 60 \
            --output "$name" --url "${1%/}/$name" || fail "cannot download ${1%/}/$name"
    done
    printf 'skep %s\n' "$2" >signers
    ssh-keygen -Y verify -f signers -I skep -n skep-release -s SHA256SUMS.sig <SHA256SUMS >/dev/null ||
        fail "the checksums at $1 do not have the publisher's signature"
    # macOS has only shasum.
    digest=$({ sha256sum 2>/dev/null || shasum -a 256; } <"$3" | cut -d ' ' -f 1)
    grep -qxF "$digest  $3" SHA256SUMS || fail "$3 does not have its signed checksum"
}
