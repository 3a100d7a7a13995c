#!/bin/bash
# Runs the container's command. If the container starts as root, the broker and its tools run as
# the user rabbitmq, who becomes the owner of the volume. Other commands keep the container's user.
set -eu

# The minimal image keeps its data elsewhere. A link lets the node and its tools continue with that data.
data=/var/lib/rabbitmq/mnesia/understudy
for earlier in /var/lib/understudy/data /var/lib/rabbitmq/understudy; do
	if [ "${UNDERSTUDY_DATA:-}" = $data ] && [ ! -e $data ] && [ -d "$earlier" ]; then
		mkdir -p "${data%/*}"
		ln -s "$earlier" $data
	fi
done

if [ "$EUID" = 0 ]; then
	case ${1:-} in
	rabbitmq-server | understudy)
		# A file that is mounted read-only keeps its owner. The node reports any file that it cannot use.
		chown -Rf rabbitmq /var/lib/rabbitmq /var/log/rabbitmq /var/lib/understudy || true
		exec gosu rabbitmq "$@"
		;;
	rabbitmq*) exec gosu rabbitmq "$@" ;;
	esac
fi
exec "$@"
