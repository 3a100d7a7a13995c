#!/usr/bin/env bash
# Signs the checksums of a release, or verifies the signature and every file in the release's directory.
set -euo pipefail
shopt -s dotglob nullglob
action=${1:-}
key=${2:-}
dist=${3:-dist}
sums=$dist/SHA256SUMS

fail() {
	echo "$action: $1" >&2
	exit 1
}

# Unlike sha256sum -c, this also refuses a file that is not listed.
check_files() {
	count=0
	for path in "$dist"/*; do
		name=${path##*/}
		case $name in
		SHA256SUMS | SHA256SUMS.sig) continue ;;
		*[[:cntrl:]]*) fail "a file name in $dist has a control character" ;;
		esac
		[ -f "$path" ] || fail "$name is not a file of the release"
		sum=$(openssl dgst -sha256 -r <"$path")
		grep -qxF -- "${sum%% *}  $name" "$sums" || fail "$name has changed, or is not a file of the release"
		count=$((count + 1))
	done
	[ "$count" -gt 0 ] || fail "$dist has no file of the release"
}

[ -r "$key" ] || fail "KEY must name a key in PEM format: the private key to sign, the public key to verify"
[ -f "$sums" ] || fail "$sums is missing: run make release, or name the release's directory in DIST"
case $action in
sign)
	check_files
	signature=$(openssl dgst -sha256 -sign "$key" "$sums" | openssl base64) || fail "KEY must be a private EC or RSA key"
	openssl base64 -d <<<"$signature" >"$sums.sig"
	echo "wrote $sums.sig"
	;;
verify)
	[ -f "$sums.sig" ] || fail "$sums.sig is missing: the release is not signed"
	openssl dgst -sha256 -verify "$key" -signature "$sums.sig" "$sums" >/dev/null ||
		fail "the signature does not match SHA256SUMS and this public key: do not use the release"
	check_files
	echo "the signature is valid; files checked: $count"
	;;
*) fail "usage: $0 sign|verify KEY [DIRECTORY]" ;;
esac
