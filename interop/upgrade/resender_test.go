package upgrade

import (
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// The ids in the stored data directories have expired, so the release writes new ones.
func TestASessionDetectsDuplicatesAfterAnUpgradeAndADowngrade(t *testing.T) {
	r := Previous(t)
	const vhost = "resending"
	p := r.newPair(t, versions{r.Binary(t), r.Binary(t)})
	must(t, p.StartSource())
	n := p.Source.Node(1)
	must(t, harness.MakeVhost("http://"+n.Admin, vhost))
	must(t, addResender(n, vhost))
	for _, binary := range []string{harness.Binary(t), r.Binary(t)} {
		roll(t, binary, n)
		must(t, resend(n, vhost, remembered(1)...))
	}
	must(t, inVhost(n, vhost, func(ch *amqp.Channel) error {
		got, err := getBodies(ch, "resent")
		if want := []string{"message id 1", "header 1", "sequence 1", "message id 2", "header 2", "sequence 2"}; !slices.Equal(got, want) {
			t.Errorf("the queue has %q, want %q", got, want)
		}
		return err
	}))
}
