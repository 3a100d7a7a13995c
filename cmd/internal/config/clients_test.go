package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestUnusableClientSettingsAreRefused(t *testing.T) {
	for setting := range strings.FieldsSeq(`amqp=off tls-require-client-cert=true heartbeat-seconds=-1 heartbeat-seconds=1d
		channel-max=65536 frame-max=4095 frame-max=2MiB incoming-timestamps=on proxy-protocol-from=10.0.0.0/33
		proxy-protocol-from=10.0.0.1:80 admin-path-prefix=/api/ admin-path-prefix=//a admin-path-prefix=/a/.. admin-path-prefix=/a?b`) {
		key, _, _ := strings.Cut(setting, "=")
		s, err := loadSettings(t, []string{"--" + setting}, "")
		if err != nil || !strings.Contains(fmt.Sprint(s.Validate()), "--"+key+": ") {
			t.Errorf("%s: %v, %v", setting, err, s.Validate())
		}
	}
}

func TestBalancersAreAddressesOrNetworks(t *testing.T) {
	got, err := Config{ProxyProtocolFrom: "10.0.0.1,::ffff:10.1.0.0/112,::1"}.Balancers()
	if fmt.Sprint(got) != "[10.0.0.1/32 10.1.0.0/16 ::1/128]" {
		t.Error(got, err)
	}
}
