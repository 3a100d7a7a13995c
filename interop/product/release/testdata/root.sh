# shellcheck shell=bash
# Runs the script $1 of this folder in a layer over the machine's root, which goes with the namespace. The folder of the packages and this
# one are the same there.
mount --make-rprivate /
over=$(mktemp -d)
trap 'umount -l "$over"; rmdir "$over"' EXIT
mount -t tmpfs none "$over"
mkdir "$over"/{upper,work,root}
mount -t overlay overlay -o "lowerdir=/,upperdir=$over/upper,workdir=$over/work" "$over/root"
mount -t proc proc "$over/root/proc"
mount --rbind /dev "$over/root/dev"
mount -t tmpfs none "$over/root/run"
ip link set lo up
here=$(cd "$(dirname "$0")" && pwd)
script=$1
shift
env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive \
	chroot "$over/root" bash -euxo pipefail "$here/$script" "$@"
