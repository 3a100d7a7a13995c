# shellcheck shell=bash
# Boots systemd in a layer over this machine's root and has it run the script $1 of this folder; $2 is a package, which lies there as
# /srv/package. What the script says goes to standard output.
mount --make-rprivate /
here=$(cd "$(dirname "$0")" && pwd)
over=$(mktemp -d)
mount -t tmpfs none "$over"
mkdir "$over"/{upper,work,root}
mount -t overlay overlay -o "lowerdir=/,upperdir=$over/upper,workdir=$over/work" "$over/root"
cd "$over/root" || exit
cp "$here/$1" srv/script
cp "$2" srv/package
mkdir old
mount -t proc proc proc
mount -t tmpfs none run
mount -t sysfs -o ro none sys
mount -t cgroup2 none sys/fs/cgroup
mount -t tmpfs none dev
for device in "null 1 3" "zero 1 5" "full 1 7" "random 1 8" "urandom 1 9" "tty 5 0"; do
	read -r name major minor <<<"$device"
	mknod -m 666 "dev/$name" c "$major" "$minor"
done
mkdir dev/{pts,shm}
mount -t devpts -o newinstance,ptmxmode=0666 none dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
ip link set lo up

# The script writes to a file, because systemd passes no output to the caller.
touch srv/said
mount --bind "$3" srv/said
rm -f etc/systemd/system/*.wants/*
cat >etc/systemd/system/script.service <<END
[Service]
Type=oneshot
StandardOutput=file:/srv/said
StandardError=file:/srv/said
ExecStart=/bin/bash -eux /srv/script
ExecStopPost=/bin/systemctl exit 0
END
printf '[Unit]\nWants=script.service\n' >etc/systemd/system/script.target
pivot_root . old
exec env -i container=other PATH=/usr/sbin:/usr/bin chroot . \
	/bin/sh -c 'umount -l /old; exec /lib/systemd/systemd --unit=script.target --show-status=no' </dev/null
