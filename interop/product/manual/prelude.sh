# shellcheck shell=bash
# Stand-ins for the commands that the manual uses on a real host. The test sets binary and host.
binary=${binary:?}
host=127.0.0.1
declare -A services
mkdir backups

# A node is always started in the background, where exec makes the job the node itself.
understudy() {
	if [ "$1" = serve ]; then
		exec "$binary" "$@" >>"$HOME/$host.log" 2>&1
	fi
	"$binary" "$@"
}

sudo() {
	if [ "$1" = -u ]; then
		shift 2
	fi
	"$@"
}

systemctl() {
	case $1 in
	kill)
		kill -9 "${services[$host]}"
		wait "${services[$host]}" || true
		;;
	stop | restart)
		kill "${services[$host]}"
		wait "${services[$host]}"
		;;
	esac
	case $1 in
	start | enable | restart)
		(
			unset UNDERSTUDY_AMQP UNDERSTUDY_ADMIN UNDERSTUDY_PEER UNDERSTUDY_ADMIN_CA
			understudy serve --config "$HOME/$host/etc/understudy.yaml"
		) &
		services[$host]=$!
		;;
	esac
}
