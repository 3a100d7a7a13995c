package migrate

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

func TestFollowRefusesAClusterThatMayHaveATrial(t *testing.T) {
	at, err := bridge.ParseBroker("amqp://guest:guest@127.0.0.1", nil)
	if err != nil {
		t.Fatal(err)
	}
	peer := func(overview string, failure error) Peer {
		return Peer{Broker: at, Get: func(_ context.Context, path string) ([]byte, error) {
			if strings.HasPrefix(path, "/api/migrations") {
				return []byte("[]"), failure
			}
			return with(answers{"/api/overview": overview}).get(path)
		}}
	}
	const ours, rabbit, silent = `{"node":"understudy@1"}`, `{"node":"rabbit@a"}`, ""
	failed := api.Unavailable{Err: errors.New("no leader")}
	for name, c := range map[string]struct {
		from, to Peer
		refused  bool
	}{
		"RabbitMQ":                 {peer(rabbit, failed), peer(ours, nil), false},
		"RabbitMQ without its API": {peer(silent, failed), peer(ours, nil), false},
		"a missing vhost":          {peer(rabbit, failed), peer(ours, api.NotFound{Err: failed}), false},
		"a failing destination":    {peer(rabbit, failed), peer(ours, failed), true},
		"a silent destination":     {peer(rabbit, failed), peer(silent, failed), true},
		"a failing source":         {peer(ours, failed), peer(rabbit, failed), true},
	} {
		f := Follow{From: c.from, To: c.to}
		if err := f.refuseCopies(t.Context()); (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
	note := ""
	f := Follow{From: peer(rabbit, failed), To: peer(ours, errors.New("unauthorized")), Note: func(text string) { note = text }}
	if err := f.refuseCopies(t.Context()); err != nil || !strings.Contains(note, "may have copies") {
		t.Errorf("a user without rights gets the error %v and the note %q", err, note)
	}
}
