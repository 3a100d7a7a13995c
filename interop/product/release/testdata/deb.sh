# shellcheck shell=bash
# Installs the package $1 (version $3), upgrades it to $2 (version $4) under a running node, and removes it.
secret=/etc/understudy/first-password
unit=/usr/lib/systemd/system/understudy.service
. "$(dirname "$0")/node.sh"

dpkg -i "$1" 2>&1 | tee /tmp/said
grep -q "not started" /tmp/said
grep -q "needs a password" /tmp/said
understudy --version | grep -F " $3 "
bash -c '. /usr/share/bash-completion/completions/understudy && complete -p understudy'
dpkg-deb --fsys-tarfile "$1" | tar -xO ./usr/share/man/man1/understudy.1.gz | gzip -d >/tmp/understudy.1
grep -F 'nodes delete ID' /tmp/understudy.1
grep -F '\-\-default\-pass\-file' /tmp/understudy.1
[ "$(stat -c '%U %G %a' /var/lib/understudy)" = "understudy understudy 700" ]
[ "$(stat -c '%U %G %a' /etc/understudy/understudy.yaml)" = "root understudy 640" ]
systemd-analyze verify $unit
systemd-analyze security --offline=true --threshold=20 $unit
systemd-analyze verify "${unit%.service}-sidecar.service"
systemd-analyze security --offline=true --threshold=20 "${unit%.service}-sidecar.service"
grep -q UNDERSTUDY_TO= /etc/understudy/sidecar.env
lintian --fail-on error --suppress-tags-from-file "$(dirname "$0")/lintian" "$1"

# Without the password a start says what is missing, and does not try again.
start
status=0
wait "$node" || status=$?
[ $status = 2 ]
grep -q $secret /tmp/log

echo secret | install -m 640 -g understudy /dev/stdin $secret
start
ready
converse admin:secret
administer
dpkg -L understudy | grep -v ^/usr/lib/understudy/ >/tmp/files
unsaid rabbitmq /tmp/files # none can conflict with rabbitmq-server
[ "$(readlink -f "$(command -v rabbitmqctl)")" != /usr/bin/understudy ]

# The manual's command for after a migration takes precedence over rabbitmq-server's /usr/sbin.
ln -s /usr/lib/understudy/bin/* /usr/local/bin
PATH=/usr/local/sbin:/usr/local/bin:$PATH rabbitmqctl list_users | grep '^admin'

# Checks that the admin port is local, and checks the password file.
grep -q '^admin: 127.0.0.1:15672' /etc/understudy/understudy.yaml
echo 'log-level: warn' >>/etc/understudy/understudy.yaml

dpkg -i "$2" 2>&1 | tee /tmp/said
grep -q "systemctl restart understudy" /tmp/said
unsaid "messages are still in" /tmp/said
understudy --version | grep -F " $4 "
kill -0 "$node"
converse admin:secret
understudy status --user admin:secret | grep -F "understudy $3"
grep -q '^log-level: warn' /etc/understudy/understudy.yaml

stop
start
ready
understudy status --user admin:secret | grep -F "understudy $4"
converse admin:secret
stop

dpkg -P understudy 2>&1 | tee /tmp/said
grep -q "messages are still in" /tmp/said
absent /etc/understudy
absent /usr/bin/understudy
[ -d /var/lib/understudy/data ]

# A node that is back finds its data, and needs no first password.
dpkg -i "$1" 2>&1 | tee /tmp/said
grep -q "not started" /tmp/said
unsaid "needs a password" /tmp/said
dpkg -P understudy

# A preseeded password is used, and no other copy of it remains.
rm -r /var/lib/understudy
echo "understudy understudy/first-password password given" | debconf-set-selections
dpkg -i "$1" 2>&1 | tee /tmp/said
unsaid "needs a password" /tmp/said
[ "$(cat $secret)" = given ]
[ "$(stat -c '%U %G %a' $secret)" = "root understudy 640" ]
unsaid "^Value: given" /var/cache/debconf
start
ready
converse admin:given
stop
