#!/bin/sh
# Creates the system user, which must exist before its files are unpacked.
set -e
if ! getent passwd understudy >/dev/null; then
	useradd --system --user-group --no-create-home --home-dir /var/lib/understudy --shell /usr/sbin/nologin understudy
fi
