#!/bin/bash
# Runs the container's command. If the container starts as root, the broker and its tools run as
# the user rabbitmq, who becomes the owner of the volume. Other commands keep the container's user.
set -eu
if [ "$EUID" = 0 ]; then
	case ${1:-} in
	rabbitmq-server | understudy)
		# A file that is mounted read-only keeps its owner. The node reports any file that it cannot use.
		chown -Rf rabbitmq /var/lib/rabbitmq /var/log/rabbitmq || true
		exec gosu rabbitmq "$@"
		;;
	rabbitmq*) exec gosu rabbitmq "$@" ;;
	esac
fi
exec "$@"
