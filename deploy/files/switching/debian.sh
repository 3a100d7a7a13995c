#!/bin/bash
# Writes the Debian layer of the switching image: debian.sh ARCHITECTURE FILE.tar
#
# APT verifies and downloads the packages. They are unpacked without running their scripts, so the
# build needs neither root nor an emulator. Each package's licence is in /usr/share/doc.
set -euo pipefail
umask 022
export LC_ALL=C
arch=$1
layer=$(realpath "$2")
repositories=$(realpath "$(dirname "$0")/debian.sources")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

mkdir -p lists/partial cache/archives/partial none root/var/lib/dpkg/{info,updates,alternatives}
touch status
apt=(apt-get -qq -o APT::Architecture="$arch" -o APT::Architectures="$arch" -o APT::Sandbox::User="$(id -un)"
	-o Dir::Etc::SourceList="$repositories" -o Dir::Etc::SourceParts="$work/none" -o Dir::Etc::PreferencesParts="$work/none"
	-o Dir::State="$work" -o Dir::State::status="$work/status" -o Dir::Cache="$work/cache"
	-o Dir::Cache::pkgcache=packages.bin -o Acquire::Languages=none -o Acquire::GzipIndexes=false)
"${apt[@]}" update --error-on=any
"${apt[@]}" install --download-only --no-install-recommends '?essential' apt mawk passwd procps gosu curl openssl python3 tzdata
"${apt[@]}" download rabbitmq-server

# Each package is entered in dpkg's database, for vulnerability scanners and for `apt-get install`.
database=root/var/lib/dpkg
echo 1 >$database/info/format
for package in cache/archives/*.deb; do
	dpkg-deb --control "$package" control
	name=$(sed -n 's/^Package: //p' control/control)
	if grep -q '^Multi-Arch: same' control/control; then
		name+=:$arch
	fi
	dpkg-deb --fsys-tarfile "$package" | tar -xpv --no-same-owner --keep-directory-symlink -C root |
		sed 's|^\./$|/.|; s|^\.||; s|/$||' >"$database/info/$name.list"
	{
		cat control/control
		echo 'Status: install ok installed'
		if grep -qs '^/' control/conffiles; then
			echo Conffiles:
			sed -n 's|^/|root/|p' control/conffiles | xargs md5sum | sed -E 's|^(\w+)  root(.*)| \2 \1|'
		fi
		echo
	} >>$database/status
	rm control/control
	for file in control/*; do
		mv "$file" "$database/info/$name.${file##*/}"
	done
done

# Of RabbitMQ's package, the image takes only the HTTP client rabbitmqadmin and its licence.
dpkg-deb --extract rabbitmq-server_*.deb rabbitmq
install -D "$(find rabbitmq -type f -name rabbitmqadmin -path '*/cli/*')" root/usr/share/understudy/rabbitmqadmin
install -D -m 644 rabbitmq/usr/share/doc/rabbitmq-server/copyright root/usr/share/doc/rabbitmqadmin/copyright

# The packages' scripts would create these files.
cd root
mkdir -p usr/local/{bin,sbin,lib,share} opt mnt srv run/lock var/mail
rm -rf var/run
ln -s /run var/run
cp usr/share/base-passwd/passwd.master etc/passwd
cp usr/share/base-passwd/group.master etc/group
cp usr/share/base-files/profile usr/share/libc-bin/nsswitch.conf etc
ln -s mawk usr/bin/awk
ln -s which.debianutils usr/bin/which
for kind in auth account password session session-noninteractive; do
	echo "${kind%-*} required pam_unix.so" >etc/pam.d/common-$kind
done

echo 'rabbitmq:*:999:999::/var/lib/rabbitmq:/bin/sh' >>etc/passwd
echo 'rabbitmq:*:999:' >>etc/group
install -m 644 "$repositories" etc/apt/sources.list.d
find usr/share/{doc,info,locale,man} -type f ! -name copyright -delete
tar -cf "$layer" --sort=name --mtime="@${SOURCE_DATE_EPOCH:-0}" --owner=0 --group=0 --numeric-owner --mode=ug-s .
