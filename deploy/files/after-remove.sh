#!/bin/sh
# shellcheck source=/dev/null
# Keeps the data directory and the system user.
set -e
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
if [ "$1" = purge ]; then
	rm -f /etc/understudy/first-password
	rmdir /etc/understudy 2>/dev/null || true
	if [ -e /usr/share/debconf/confmodule ]; then
		. /usr/share/debconf/confmodule
		db_purge
		db_stop
	fi
fi
case "$1" in
remove|0) ;;
*) exit 0 ;; # an upgrade, or a purge after the notice below
esac
if [ -d /var/lib/understudy/data ]; then
	echo "Understudy: messages are still in /var/lib/understudy. To delete them: sudo rm -r /var/lib/understudy" >&2
fi
