# shellcheck shell=bash
# Stand-ins for the commands that the manual uses on a real host. The test sets binary and host.
binary=${binary:?}
host=127.0.0.1
declare -A services

# This is the mount point of the backup volume. The manual must create any directory below it.
mkdir backups

# A node or a sidecar is always started in the background, where exec makes the job the process itself.
understudy() {
	case " $* " in
	" serve "*) exec "$binary" "$@" >>"$HOME/$host.log" 2>&1 ;;
	" sidecar "*) exec "$binary" "$@" ;;
	*" OTHER-SITE "*) confirm_other_site "$@" ;;
	*" FORMER-ID "*) set_aside "$@" ;;
	*) "$binary" "$@" ;;
	esac
}

# Like a reader, this takes the other site's cluster ID from the command's refusal.
confirm_other_site() {
	local refusal
	if "$binary" "$@" 2>"$HOME/refusal"; then
		return
	fi
	refusal=$(<"$HOME/refusal")
	echo "$refusal" >&2
	[[ $refusal =~ --other-site\ ([0-9a-f-]+) ]] || return
	"$binary" "${@/#OTHER-SITE/${BASH_REMATCH[1]}}"
}

# Like a reader, this takes the former cluster's ID from the name of the directory that a rejoin has set aside.
set_aside() {
	local directories=("$HOME/$host"/var/data/former/*)
	"$binary" "${@/#FORMER-ID/${directories[0]##*/}}"
}

# Like the real sudo, this drops the reader's variables unless --preserve-env names them. The URLs return to their
# first values, which stand for the defaults.
declare -A defaults=([UNDERSTUDY_ADMIN_URL]=$UNDERSTUDY_ADMIN_URL [UNDERSTUDY_AMQP_URL]=$UNDERSTUDY_AMQP_URL)
sudo() {
	if [[ $1 = *=* ]]; then
		local -x "${1?}"
		shift
	fi
	if [ "$1" != -u ]; then
		"$@"
		return
	fi
	shift 2
	local name preserved=
	if [[ $1 = --preserve-env=* ]]; then
		preserved=${1#*=}
		shift
	fi
	for name in UNDERSTUDY_{ADMIN_URL,AMQP_URL,ADMIN_CA,USER}; do
		if [[ ,$preserved, != *,$name,* ]]; then
			local -x "$name=${defaults[$name]}"
		fi
	done
	"$@"
}

# The program is already there, so a package brings only its directories.
apt() {
	mkdir -p "$HOME/$host"/{etc,var}
}

# The last argument is HOST:, which stands for the reader's home directory there.
scp() {
	local home=${!#}
	home=$HOME/${home%:}/home
	mkdir -p "$home"
	cp "${@:1:$#-1}" "$home"
}

# A host runs one service. The test exports NOTIFY_SOCKET, and waits there until the service has started.
systemctl() {
	local pid=${services[$host]}
	case $1 in
	is-active)
		kill -0 "$pid"
		return
		;;
	kill)
		if [ -n "$pid" ]; then
			kill -9 "$pid"
			wait "$pid" || true
		fi
		;;
	stop | restart)
		if [ -n "$pid" ]; then
			kill "$pid"
			wait "$pid"
		fi
		;;
	start | enable)
		if [ -n "$pid" ]; then
			echo "the service on $host is already running" >&2
			return 1
		fi
		;;
	*)
		echo "the test has no stand-in for systemctl $1" >&2
		return 1
		;;
	esac
	services[$host]=
	case $1 in
	start | enable | restart)
		run_service "${!#}" &
		services[$host]=$!
		;;
	esac
}

run_service() {
	local root=$HOME/$host
	exec >>"$root.log" 2>&1
	unset UNDERSTUDY_AMQP UNDERSTUDY_ADMIN UNDERSTUDY_PEER UNDERSTUDY_ADMIN_CA
	case $1 in
	etcd) exec etcd --config-file "$root/etc/etcd.yaml" ;;
	prometheus)
		exec prometheus --config.file "$root/etc/prometheus.yml" --storage.tsdb.path "$root/var" --web.listen-address "${prometheus_address:?}"
		;;
	understudy-sidecar)
		set -a
		# shellcheck source=/dev/null
		. "$root/etc/sidecar.env"
		understudy sidecar
		;;
	*) understudy serve --config "$root/etc/understudy.yaml" ;;
	esac
}
