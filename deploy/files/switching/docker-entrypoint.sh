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

# Deployments of Bitnami's image mount their files and their volume below /bitnami.
mounted=/bitnami/rabbitmq/conf
if [ -d $mounted ]; then
	for pair in CONFIG_FILE=rabbitmq.conf CONFIG_FILES=custom.conf ADVANCED_CONFIG_FILE=advanced.config CONF_ENV_FILE=rabbitmq-env.conf; do
		variable=RABBITMQ_${pair%=*}
		if [ -z "${!variable:-}" ] && [ -f "$mounted/${pair#*=}" ]; then
			export "$variable=$mounted/${pair#*=}"
		fi
	done
fi
if mountpoint -q /bitnami || mountpoint -q /bitnami/rabbitmq || mountpoint -q /bitnami/rabbitmq/mnesia; then
	export RABBITMQ_MNESIA_BASE=${RABBITMQ_MNESIA_BASE:-/bitnami/rabbitmq/mnesia}
fi

# A new node keeps its data where RabbitMQ would. The link is for tools that do not run this script.
volume=${RABBITMQ_MNESIA_DIR:-${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq}}
if [ "${UNDERSTUDY_DATA:-}" = $data ] && [[ $volume/ != /var/lib/rabbitmq/* ]]; then
	if [ ! -e $data ] || [ "$(readlink $data)" = "$volume/understudy" ]; then
		export UNDERSTUDY_DATA=$volume/understudy
		mkdir -p "$volume"
		{ mkdir -p "${data%/*}" && ln -sfn "$UNDERSTUDY_DATA" $data; } 2>/dev/null || true # the root may be read-only
	fi
fi

# This saves CPU by keeping a thread of the Go runtime awake. The tools do not get it, because it can print a line.
case "${1:-} ${2:-}" in
"rabbitmq-server "* | "understudy serve" | "understudy sidecar") export GODEBUG=${GODEBUG:-schedtrace=2147483647} ;;
esac

if [ "$EUID" = 0 ]; then
	case ${1:-} in
	rabbitmq-server | understudy)
		# A file that is mounted read-only keeps its owner. The node reports any file that it cannot use.
		chown -Rf rabbitmq /var/lib/rabbitmq /var/log/rabbitmq /var/lib/understudy "$volume" || true
		exec gosu rabbitmq "$@"
		;;
	rabbitmq*) exec gosu rabbitmq "$@" ;;
	esac
fi
exec "$@"
