package management

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

func TestEveryCertificateOfTheSettingsIsWatched(t *testing.T) {
	var cfg config.Config
	var want, got []string
	settings := reflect.ValueOf(&cfg).Elem()
	for _, field := range reflect.VisibleFields(settings.Type()) {
		if strings.HasSuffix(field.Name, "TLSCert") {
			settings.FieldByIndex(field.Index).SetString(field.Name)
			want = append(want, field.Name)
		}
	}
	for _, x := range certificates(&cfg, "") {
		got = append(got, x.File)
	}
	slices.Sort(want)
	slices.Sort(got)
	if len(want) == 0 || !slices.Equal(got, want) {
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
