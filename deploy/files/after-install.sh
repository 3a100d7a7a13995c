#!/bin/sh
# shellcheck source=/dev/null
# Debian says "configure" and which version was there; RPM says how many there are.
set -e
password=/etc/understudy/first-password
case "$1:$2" in
configure:|1:*) fresh=yes ;;
configure:*|2:*) fresh= ;;
*) exit 0 ;;
esac

if [ "$1" = configure ]; then
	. /usr/share/debconf/confmodule # from here on standard output is debconf's
	db_get understudy/first-password || RET=
	if [ -n "$RET" ] && [ ! -e $password ]; then
		(umask 077 && printf '%s\n' "$RET" >$password)
		chgrp understudy $password
		chmod 640 $password
	fi
	db_reset understudy/first-password || true # the file alone has it
	db_stop
fi

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	systemctl --quiet is-active understudy || fresh=yes # it was removed before, or stopped
fi

if [ -z "$fresh" ]; then
	cat >&2 <<END

Understudy: a running node goes on with the version that it was started with. One node at a time:
    sudo systemctl restart understudy
    understudy health ready          # then the next one
END
	exit 0
fi
echo >&2
echo "Understudy is installed, and not started. Settings are in /etc/understudy/understudy.yaml." >&2
if [ ! -e $password ] && [ ! -d /var/lib/understudy/data ]; then
	echo "The first user, admin, needs a password:" >&2
	echo "    echo 'PASSWORD' | sudo install -m 640 -g understudy /dev/stdin $password" >&2
fi
echo "To start the node:" >&2
echo "    sudo systemctl enable --now understudy" >&2
