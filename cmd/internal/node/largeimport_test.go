package node

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/tools/largeimport"
)

// Each entry depends on later ones, the limit forbids the queues, and RabbitMQ 4 has not ordered
// the bindings.
const tangledDefinitions = `{"rabbit_version":"4.1.0",
"parameters":[{"component":"vhost-limits","vhost":"v","name":"limits","value":{"max-queues":1}}],
"permissions":[{"user":"u","vhost":"v","configure":"a","write":"b","read":"c"}],
"bindings":[{"vhost":"v","source":"x","destination":"q10","destination_type":"queue","routing_key":"1"},
	{"vhost":"v","source":"x","destination":"q9","destination_type":"queue","routing_key":"1"},
	{"vhost":"v","source":"amq.topic","destination":"x","destination_type":"exchange","routing_key":"#"}],
"queues":[{"vhost":"v","name":"q9"},{"vhost":"v","name":"q10"},{"vhost":"v","name":"q9","arguments":{"x-max-length":1}}],
"exchanges":[{"vhost":"v","name":"x","type":"x-consistent-hash"}],
"policies":[{"vhost":"v","name":"p","pattern":"q","definition":{"max-length":5}}],
"users":[{"name":"u","password_hash":"","tags":[]}],
"vhosts":[{"name":"v","default_queue_type":"quorum"}]}`

func TestAnImportInPartsEqualsAnImportAtOnce(t *testing.T) {
	var want string
	for _, partBytes := range []int{0, 1, 200} {
		simulate(t, func(t *testing.T) {
			n := start(t, settings(t, 1))
			ready(t, n)
			x := largeimport.Import{PartBytes: partBytes, Post: func(_ string, text []byte, dry bool) ([]byte, error) {
				if !dry {
					_, err := n.management.ImportDefinitions(t.Context(), "guest", "", false, definitions.Source{Text: text})
					return nil, err
				}
				preview, err := n.management.PreviewDefinitions("", false, definitions.Source{Text: text})
				if err != nil {
					return nil, err
				}
				return json.Marshal(preview)
			}}
			_, err := x.Run([]byte(strings.Replace(tangledDefinitions, "amq.topic", "missing", 1)))
			if !strings.HasPrefix(fmt.Sprint(err), "line 6: ") || len(n.management.Vhosts()) != 1 {
				t.Errorf("a file with an error: %v; vhosts %v", err, n.management.VhostNames())
			}
			for range 2 {
				text := []byte(tangledDefinitions)
				whole, _ := n.management.PreviewDefinitions("", false, definitions.Source{Text: text})
				sum := whole
				if partBytes == 0 {
					_, err = x.Post("", text, false)
				} else {
					sum, err = x.Run(text)
				}
				if err != nil || len(sum.Made) != len(whole.Made) || len(sum.Changed) != len(whole.Changed) || sum.Left != whole.Left {
					t.Errorf("parts of %d bytes: %v\ngot %+v\nwant %+v", partBytes, err, sum, whole)
				}
			}
			got, _ := json.Marshal([]any{n.management.Definitions("v"), n.accounts.Permissions("", "")})
			if partBytes == 0 {
				want = string(got)
			} else if string(got) != want {
				t.Errorf("parts of %d bytes:\ngot %s\nwant %s", partBytes, got, want)
			}
		})
	}
}
