#!/bin/sh
# Stops the sidecar and the node when the package is removed, but not during an upgrade.
set -e
case "$1" in
remove|0)
	if [ -d /run/systemd/system ]; then
		systemctl disable --now understudy-sidecar.service || true
		systemctl disable --now understudy.service || true
	fi
	;;
esac
