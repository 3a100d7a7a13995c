#!/bin/sh
# shellcheck source=/dev/null
# dpkg passes "configure" and the previous version; RPM passes the number of installed versions.
set -e
password=/etc/understudy/first-password
case "$1:$2" in
configure:|1:*) fresh=yes ;;
configure:*|2:*) fresh= ;;
*) exit 0 ;;
esac

if [ "$1" = configure ]; then
	. /usr/share/debconf/confmodule # debconf now owns standard output
	db_get understudy/first-password || RET=
	if [ -n "$RET" ] && [ ! -e $password ]; then
		(umask 077 && printf '%s\n' "$RET" >$password)
		chgrp understudy $password
		chmod 640 $password
	fi
	db_reset understudy/first-password || true # keep the password only in the file
	db_stop
fi

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	systemctl --quiet is-active understudy || fresh=yes # the service is stopped, or was removed earlier
	if systemctl --quiet is-active understudy-sidecar; then
		echo "Understudy: the running sidecar still uses the old version. Restart it together with its applications." >&2
		[ -z "$fresh" ] || exit 0 # this host runs no node
	fi
fi

if [ -z "$fresh" ]; then
	cat >&2 <<END

Understudy: the running node still uses the old version. Restart one node at a time:
    sudo systemctl restart understudy
    understudy health ready          # wait for this before the next node
END
	exit 0
fi
echo >&2
echo "Understudy is installed but not started. Settings are in /etc/understudy/understudy.yaml." >&2
if [ ! -e $password ] && [ ! -d /var/lib/understudy/data ]; then
	echo "The first user, admin, needs a password:" >&2
	echo "    echo 'PASSWORD' | sudo install -m 640 -g understudy /dev/stdin $password" >&2
fi
echo "To start the node:" >&2
echo "    sudo systemctl enable --now understudy" >&2
echo "On an application's host, edit /etc/understudy/sidecar.env and enable understudy-sidecar instead." >&2
