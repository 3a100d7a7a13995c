#!/bin/sh
# shellcheck source=/dev/null
# Prompts for the initial password on the first install. Unattended installs skip the prompt.
set -e
. /usr/share/debconf/confmodule
if [ "$1" = configure ] && [ -z "$2" ] && [ ! -e /etc/understudy/first-password ]; then
	db_input high understudy/first-password || true
	db_go || true
fi
