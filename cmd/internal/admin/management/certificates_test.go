package management

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestEveryCertificateOfTheSettingsIsWatched(t *testing.T) {
	c := &Cluster{}
	var want, got []string
	settings := reflect.ValueOf(&c.cfg).Elem()
	for i := range settings.NumField() {
		if name := settings.Type().Field(i).Name; strings.HasSuffix(name, "TLSCert") {
			settings.Field(i).SetString(name)
			want = append(want, name)
		}
	}
	for _, x := range c.Certificates() {
		got = append(got, x.File)
	}
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("watched are %v, want %v", got, want)
	}
}

func TestAPlainClientPortIsReportedOnlyIfAMQPRequiresTLS(t *testing.T) {
	for open, want := range map[string]string{"amqp/ssl mqtt stomp/ssl http": "mqtt", "amqp/ssl amqp mqtt": "", "mqtt": ""} {
		listeners := []api.Listener{{Protocol: "stomp", IPAddress: "127.0.0.1"}}
		for protocol := range strings.FieldsSeq(open) {
			listeners = append(listeners, api.Listener{Protocol: protocol, IPAddress: "::"})
		}
		if got := strings.Join(plainClientPorts(listeners), " "); got != want {
			t.Errorf("%s: %q, want %q", open, got, want)
		}
	}
}
