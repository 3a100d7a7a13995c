package definitions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
)

// hashingFile returns definitions with a hashing exchange and bindings to the queues p10, p2 and p1.
func hashingFile(head, kind string) string {
	var bindings []string
	for _, queue := range []string{"p10", "p2", "p1"} {
		bindings = append(bindings, `{"vhost":"/","source":"h","destination":"`+queue+`","destination_type":"queue","routing_key":"1"}`)
	}
	return `{` + head + `"exchanges":[{"vhost":"/","name":"h",` + kind + `}],"bindings":[` + strings.Join(bindings, ",") + `]}`
}

func TestBindingsOfHashingExchangesGetTheMostLikelyOrder(t *testing.T) {
	const consistent, modulus = `"type":"x-consistent-hash"`, `"type":"x-modulus-hash"`
	const delayed = `"type":"x-delayed-message","arguments":{"x-delayed-type":"x-consistent-hash"}`
	for _, c := range []struct {
		head, kind string
		configured bool
		want       string
	}{
		{``, consistent, false, "p10 p2 p1"},
		{`"rabbit_version":"3.13.7",`, consistent, false, "p10 p2 p1"},
		{`"rabbit_version":"4.2.5",`, consistent, false, "p1 p2 p10"},
		{`"rabbit_version":"4.2.5",`, consistent, true, "p10 p2 p1"},
		{`"rabbit_version":"4.2.5",`, delayed, false, "p1 p2 p10"},
		{`"rabbit_version":"4.2.5",`, `"type":"topic"`, false, "p10 p2 p1"},
		{`"rabbit_version":"4.2.5",`, modulus, false, "p1 p2 p10"},
		{`"rabbitmq_version":"4.10.0",`, modulus, false, "p1 p10 p2"},
		{`"rabbit_version":"4.3.0","product_name":"Understudy",`, consistent, false, "p10 p2 p1"},
	} {
		f, err := Read("", Source{Text: []byte(hashingFile(c.head, c.kind)), Configured: c.configured})
		if err != nil {
			t.Fatal(err)
		}
		again, _ := Read("", Source{Text: f.Text()})
		for _, f := range []*File{f, again} {
			if got := fmt.Sprint(f.Bindings[0].Destination, " ", f.Bindings[1].Destination, " ", f.Bindings[2].Destination); got != c.want {
				t.Errorf("%+v: got %s", c, got)
			}
		}
	}
}

func TestAnImportedExchangeHasTheMethodOfItsFile(t *testing.T) {
	const exchange = `"exchanges":[{"vhost":"/","name":"h","type":"x-modulus-hash"`
	for text, want := range map[string]entry.Hashing{
		exchange: 0,
		exchange + `,"exact":{"hashing":"rendezvous"}`:                         entry.HashingByName,
		`"product_name":"Understudy","understudy_feature_level":4,` + exchange: entry.HashingByQueueID,
		`"product_name":"Understudy","understudy_feature_level":5,` + exchange: 0,
	} {
		p, faults := plan(t, "{"+text+"}]}", "")
		if len(faults) > 0 || p.Within[0].Objects[0].(*entry.ExchangeDeclare).Hashing != want {
			t.Errorf("%s: %+v, %v", text, p.Within, faults)
		}
	}
	if _, faults := plan(t, "{"+exchange+`,"exact":{"hashing":"other"}}]}`, ""); !strings.Contains(faults.Error(), "rendezvous, rabbitmq") {
		t.Errorf("an unknown method: %v", faults)
	}
}
