package rejoin

import (
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestASiteFollowsOnlyAServingDescendantOfItsPrimary(t *testing.T) {
	accepts := func(change func(*search, *siteReport)) bool {
		q := search{cluster: "c", formers: []string{"old"}, deployment: "ours", primary: "a"}
		r := siteReport{Serves: true, List: roster.List{
			Deployment: "ours", Primary: "b", Generation: entry.Generation{Number: 3}, Promotions: []roster.Promotion{{Former: "a"}},
			Sites: []roster.Site{{Cluster: "old"}},
		}}
		change(&q, &r)
		return q.accepts(&r)
	}
	if !accepts(func(*search, *siteReport) {}) {
		t.Fatal("the site does not follow")
	}
	for name, change := range map[string]func(*search, *siteReport){
		"the other site does not serve": func(_ *search, r *siteReport) { r.Serves = false },
		"the other site was restored":   func(_ *search, r *siteReport) { r.List.Deployment = "new" },
		"the other site is not newer":   func(_ *search, r *siteReport) { r.List.Generation.Number = 0 },
		"another primary was replaced":  func(q *search, _ *siteReport) { q.primary = "x" },
		"its primary was revived since": func(q *search, _ *siteReport) { q.generation.Number = 2 },
		"it is the new primary":         func(q *search, _ *siteReport) { q.cluster = "b" },
		"it has a newer cluster": func(_ *search, r *siteReport) {
			r.List.Sites[0] = roster.Site{Cluster: "x", Formers: []string{"old"}}
		},
	} {
		if accepts(change) {
			t.Errorf("the site follows although %s", name)
		}
	}
}
