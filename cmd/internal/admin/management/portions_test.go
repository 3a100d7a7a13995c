package management_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// objects defines queues, each with an exchange and a binding.
func objects(from, to int) string {
	var queues, exchanges, bindings []string
	for i := from; i < to; i++ {
		queues = append(queues, fmt.Sprintf(`{"vhost":"/","name":"q%d"}`, i))
		exchanges = append(exchanges, fmt.Sprintf(`{"vhost":"/","name":"x%d","type":"fanout"}`, i))
		bindings = append(bindings,
			fmt.Sprintf(`{"vhost":"/","source":"x%d","destination":"q%d","destination_type":"queue","routing_key":""}`, i, i))
	}
	return fmt.Sprintf(`{"queues":[%s],"exchanges":[%s],"bindings":[%s]}`,
		strings.Join(queues, ","), strings.Join(exchanges, ","), strings.Join(bindings, ","))
}

// names returns the name of each row.
func names[T any](rows []T, name func(T) string) (list []string) {
	for _, row := range rows {
		list = append(list, name(row))
	}
	return list
}

// A read blocks its group, so more objects must take more reads, not longer ones. Objects that are
// created or deleted between two reads must not hide or duplicate others.
func TestAListingIsReadInPortionsAndHasEachObjectOnce(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	looks, between := 0, func() {}
	c := n.Management().Watched(func() {
		looks++
		between()
	})
	listings := map[string]func() []string{
		"queue": func() []string { return names(c.QueueRefs(""), func(q api.QueueRef) string { return q.Name }) },
		"exchange": func() []string {
			return names(c.Exchanges("", core.Selection{}), func(x api.Exchange) string { return x.Name })
		},
		"binding": func() []string {
			return names(c.Bindings("", core.Selection{}), func(b api.Binding) string { return b.Source + " " + b.Destination })
		},
		"consumer": func() []string {
			return names(c.Consumers("", core.Selection{}), func(x api.Consumer) string { return x.ConsumerTag })
		},
		"defined queue": func() []string {
			return names(c.Definitions("").Queues, func(q api.DefinedQueue) string { return q.Name })
		},
		"defined binding": func() []string {
			return names(c.Definitions("").Bindings, func(b api.DefinedBinding) string { return b.Source + " " + b.Destination })
		},
	}
	few := map[string]int{}
	for what, list := range listings {
		looks = 0
		list()
		few[what] = looks
	}

	const many = 2*management.RowsAtOnce + 1
	talk(t, n, []exchange{{http.MethodPost, "/api/definitions", objects(0, many), http.StatusNoContent, ""}})
	ch, err := dial(t, n).Channel()
	if err != nil {
		t.Fatal(err)
	}
	for i := range many {
		if _, err := ch.Consume(fmt.Sprint("q", many-1), fmt.Sprint("c", i), false, false, false, true, nil); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "all consume", func() bool { return len(n.Management().Consumers("", core.Selection{})) == many })

	comes := 0 // the number of a queue that is deleted and declared again
	for what, list := range listings {
		looks, between = 0, func() {}
		all := list()
		total := looks
		if total < few[what]+2 {
			t.Errorf("%d %ss are read in %d looks, none in %d", many, what, total, few[what])
		}
		for at := 2; at <= total; at++ {
			looks, between = 0, func() {
				if looks == at { // the oldest queue becomes the newest, its binding too
					talk(t, n, []exchange{{http.MethodDelete, fmt.Sprint("/api/queues/%2f/q", comes), "", http.StatusNoContent, ""},
						{http.MethodPost, "/api/definitions", objects(comes, comes+1), http.StatusNoContent, ""}})
				}
			}
			seen := map[string]int{}
			for _, name := range list() {
				seen[name]++
			}
			for _, name := range all {
				if seen[name] > 1 || (seen[name] == 0 && !strings.HasSuffix(name, fmt.Sprint("q", comes))) {
					t.Errorf("%s %q is listed %d times", what, name, seen[name])
				}
			}
			comes++
		}
	}
}
