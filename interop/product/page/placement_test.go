package page

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// section returns the text of a section, with single spaces.
func (b *tab) section(id string) string {
	b.t.Helper()
	text := ask(b, chromedp.Evaluate[string](`document.querySelector("[aria-labelledby=`+id+`]")?.innerText ?? ""`))
	return strings.Join(strings.Fields(text), " ")
}

func (b *tab) sectionShows(id string, texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		b.await(text+" in the section "+id, func() bool { return strings.Contains(b.section(id), text) })
	}
}

func TestTheUIShowsZonesReplicasMovesAndClasses(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 3, Spare: 1, Zones: []string{"a", "b", "c"}, Args: []string{"--groups", "1"}})
	call := func(method, path, body string) {
		t.Helper()
		err := harness.Await(harness.Timeout, func(ctx context.Context) error {
			_, err := c.Node(1).Do(ctx, method, path, strings.NewReader(body))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := c.JoinProxy(t.Context(), 4); err != nil {
		t.Fatal(err)
	}
	call(http.MethodPut, "/api/global-parameters/placement", `{"value": {"scratch": {"vhosts": "^tmp", "replicas": 1, "zones": ["b"]}}}`)
	call(http.MethodPut, "/api/vhosts/tmp", `{}`)

	b := open(t, "http://"+c.Node(4).Admin+"/#/vhosts")
	b.logIn("guest", "guest")
	b.shows("Durability", "durable", "single")
	b.visit("cluster")
	b.awaitGreen()
	b.sectionShows("members", "Tolerates 1 node failure", "zone a", "zone c", "proxy")
	b.sectionShows("groups", "1 (a), 2 (b), 3 (c) default durable", "Node 2 2 (b) scratch single", "no replica here")

	// A move stays in progress while its target is paused. A move to a paused node might be refused, so a cut holds the
	// replica back until the pause. The cut alone is not enough, because another node soon relays the traffic.
	call(http.MethodPut, "/api/cluster/balance", `{"on": false}`)
	c.CutBoth(2, 3)
	call(http.MethodPost, "/api/cluster/moves", `{"group": 2, "from": 2, "to": 3}`)
	if err := c.Node(3).Pause(); err != nil {
		t.Fatal(err)
	}
	c.Heal()
	b.sectionShows("moves", "Replica from node 2 to node 3", "copying")
	if err := c.Node(3).Resume(); err != nil {
		t.Fatal(err)
	}
	b.sectionShows("groups", "Node 3 3 (c) scratch single")
	b.await("the end of the move", func() bool { return b.section("moves") == "" })

	c.Node(3).Kill9()
	b.shows("The vhosts of this group are unavailable", "No quorum in group 2")
	b.notGreen("without a group", ".top, .banner, .status")
	b.check("placement", oneAppearance(2))
}
