package admin

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func (f *fake) DelayedMessages(context.Context, string, string, api.MessageSelection, int) (api.DelayedPage, error) {
	return api.DelayedPage{}, nil
}

// RepairMessages is complete unless the id is "part".
func (f *fake) RepairMessages(_ context.Context, _, _ string, a api.RepairAction, x api.MessageSelection, dry bool) (api.Repaired, error) {
	return api.Repaired{Complete: x.ID != "part", DryRun: dry}, x.CheckFor(a)
}

func TestAMistakenRequestRepairsNoMessage(t *testing.T) {
	const remove, cancel = "queued-messages/%2F/remove", "delayed-messages/%2F/cancel"
	for _, c := range [][3]string{
		{remove, `{"queue":"q","id":"a"}`, `200 {"complete":true,"dry_run":false`},
		{remove, `{"queue":"q","id":"part"}`, `207 {"complete":false`},
		{remove + "?dry-run=true", `{"queue":"q","id":"a"}`, `"dry_run":true`},
		{remove + "?dry_run=true", `{"queue":"q","id":"a"}`, "is unknown"},
		{remove + "?dry-run=1", `{"queue":"q","id":"a"}`, "true or false"},
		{remove, `{"queue":"q","id":"a","dry_run":true}`, "400"},
		{remove, `{"queue":"q","routing_key":"k","id":""}`, "is empty"},
		{remove, `{"queue":"q","id":"a","Header":null}`, "is empty"},
		{cancel, `{"queue":"","id":"a"}`, "is empty"},
		{remove, `{"queue":"q","id":"a","handles":[ ]}`, "is empty"},
		{remove, `{"queue":"q","all":true}`, "only for delayed"},
		{remove, `{"queue":"q","id":"a","to":"r"}`, "no other action takes one"},
		{remove, `{"queue":"q","id":"a","handles":["h"]}`, "and not both"},
		{remove, `{"queue":"q","header":"name"}`, "NAME=VALUE"},
		{remove, `{"id":"a"}`, "the queue is missing"},
		{cancel, ``, "nothing is selected"},
		{cancel, `{"all":true}`, "needs a queue or an exchange"},
		{cancel, `{"queue":"q","exchange":"x","id":"a"}`, "and not both"},
	} {
		w := (&fake{}).call("POST", "/api/"+c[0], c[1])
		if got := fmt.Sprint(w.Code, " ", w.Body); !strings.Contains(got, c[2]) {
			t.Errorf("%s %s: %s, want %q", c[0], c[1], got, c[2])
		}
	}
}

func TestAListingAcceptsTheEmptyConditionsOfReleasedClients(t *testing.T) {
	if w := (&fake{}).call("GET", "/api/delayed-messages/%2F?id=&queue=", ""); w.Code != 200 {
		t.Errorf("the listing gets %d: %s", w.Code, w.Body)
	}
}
