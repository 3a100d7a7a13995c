#!/bin/sh
# shellcheck source=/dev/null
# Asks for the first password, once; who installs without a terminal is not asked.
set -e
. /usr/share/debconf/confmodule
if [ "$1" = configure ] && [ -z "$2" ] && [ ! -e /etc/understudy/first-password ]; then
	db_input high understudy/first-password || true
	db_go || true
fi
