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

echo "channel-max: many" >>/etc/understudy/understudy.yaml
if systemctl reload understudy; then exit 1; fi
sed -i 's/^channel-max: many/channel-max: 77/' /etc/understudy/understudy.yaml
systemctl reload understudy
understudy settings show channel-max | grep ' 77 '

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
