# shellcheck shell=bash
# Installs the package $1 and removes it. Debian's rpm knows none of the packages that this one asks for.
. "$(dirname "$0")/node.sh"
rpm -qp --requires "$1" | grep -x shadow-utils
rpm -i --force-debian --nodeps "$1" 2>&1 | tee /tmp/said
grep -q "not started" /tmp/said
[ "$(stat -c '%U %G %a' /var/lib/understudy)" = "understudy understudy 700" ]
[ "$(stat -c '%U %G %a' /etc/understudy/understudy.yaml)" = "root understudy 640" ]
echo secret | install -m 640 -g understudy /dev/stdin /etc/understudy/first-password
start
ready
converse admin:secret
administer
rpm -U --force-debian --nodeps --force "$1" 2>&1 | tee /tmp/said
grep -q "systemctl restart understudy" /tmp/said
unsaid "messages are still in" /tmp/said
converse admin:secret
stop
rpm -e --force-debian understudy
absent /usr/bin/understudy
[ -d /var/lib/understudy/data ]
