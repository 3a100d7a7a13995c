# shellcheck shell=bash
# The package under systemd itself, which boot.sh has started.
export DEBIAN_FRONTEND=noninteractive
dpkg -i /srv/package
echo secret | install -m 640 -g understudy /dev/stdin /etc/understudy/first-password
systemctl enable --now understudy
understudy health ready
export UNDERSTUDY_USER=admin:secret UNDERSTUDY_AMQP_URL=amqp://admin:secret@localhost/
understudy queues add hello
understudy publish hello "Hello World!"
systemctl restart understudy
[ "$(understudy get hello)" = "Hello World!" ]

# An upgrade leaves the process alone.
before=$(systemctl show -p MainPID --value understudy)
dpkg -i /srv/package
[ "$(systemctl show -p MainPID --value understudy)" = "$before" ]
systemctl stop understudy
[ "$(systemctl show -p Result --value understudy)" = success ]
systemctl start understudy
dpkg -P understudy
[ "$(systemctl is-active understudy)" = inactive ]
echo "the unit is well"
