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

printf 'UNDERSTUDY_%s\n' TO=127.0.0.1:5672 LISTEN=5670 STOP_TIMEOUT=2m >>/etc/understudy/sidecar.env
mkdir /etc/systemd/system/understudy-sidecar.service.d
printf '[Service]\nTimeoutStopSec=3\n' >/etc/systemd/system/understudy-sidecar.service.d/short.conf
systemctl enable --now understudy-sidecar
UNDERSTUDY_AMQP_URL=amqp://admin:secret@127.0.0.1:5670/ understudy consume hello >/srv/consumed &
consumer=$!
reaches_consumer() {
	understudy publish hello "$1"
	timeout 60 sh -c "until grep -q '$1' /srv/consumed; do sleep 0.1; done"
}
reaches_consumer "before the upgrade"

# An upgrade leaves both processes alone, and tells needrestart to do so too.
before=$(systemctl show -p MainPID --value understudy understudy-sidecar)
dpkg -i /srv/package
[ "$(systemctl show -p MainPID --value understudy understudy-sidecar)" = "$before" ]
reaches_consumer "after the upgrade"
perl - understudy.service understudy-sidecar.service <<'END'
do "/etc/needrestart/conf.d/understudy.conf";
my ($pattern, $restart) = %{$nrconf{override_rc}} or die "no rule";
/$pattern/ && !$restart or die "$_ would be restarted" for @ARGV;
END

# A stopping sidecar serves its application beyond systemd's own timeout.
systemctl stop --no-block understudy-sidecar
sleep 5
reaches_consumer "during the stop"
kill $consumer
systemctl stop understudy-sidecar
[ "$(systemctl show -p Result --value understudy-sidecar)" = success ]

systemctl stop understudy
[ "$(systemctl show -p Result --value understudy)" = success ]
systemctl start understudy
dpkg -P understudy
[ "$(systemctl is-active understudy)" = inactive ]
echo "the unit is well"
