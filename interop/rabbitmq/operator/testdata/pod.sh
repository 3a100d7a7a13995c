# shellcheck shell=bash
# Runs a pod as the first process of new namespaces: pod.sh NAME DIRECTORY VOLUME
#
# The directory has the pod's read-only files in files/, and its temporary volumes. A line on
# standard input says that the pod's network is connected.
set -eu
name=$1
cd "$2"
volume=$3
read -r

hostname "$name"
mkdir root layer
mount -t tmpfs -o mode=755 none layer # the layers of an overlay must not contain each other
cp -a files/. layer
mount -t overlay overlay -o "ro,lowerdir=$PWD/layer:/" root
mount -t proc proc root/proc
mount --rbind /dev root/dev
mount --bind ../hosts root/etc/hosts
mount --bind "$BINARY" root/usr/bin/understudy
mount --bind operator root/operator
mount --bind home root/var/lib/rabbitmq
mount --bind "$volume" root/var/lib/rabbitmq/mnesia
exec chroot root setpriv --reuid=999 --regid=999 --groups=0 --no-new-privs --pdeathsig=KILL docker-entrypoint.sh rabbitmq-server
