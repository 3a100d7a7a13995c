package admin

import (
	"context"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func (f *fake) RetainedMessages(context.Context, string, string, api.RetainedSelection, int) (api.RetainedPage, error) {
	return api.RetainedPage{}, nil
}

func (f *fake) RetainedContent(context.Context, string, string, api.RetainedSelection, int) (*api.RetainedContent, error) {
	return &api.RetainedContent{}, nil
}

// DeleteRetained returns its arguments in Why.
func (f *fake) DeleteRetained(_ context.Context, _, _ string, x api.RetainedSelection, dry bool) (api.RetainedDeletion, error) {
	return api.RetainedDeletion{Why: map[bool]string{true: "counted ", false: "deleted "}[dry] + x.Topic + x.Filter}, nil
}

func TestAMistakenQueryDeletesNoRetainedMessage(t *testing.T) {
	for query, want := range map[string]string{
		"filter=a/%2B":                 "deleted a/+",
		"all=true&dry-run=true":        "counted ",
		"topic=a&dry-run=false":        "deleted a",
		"":                             "give one of",
		"filter=":                      "give one of",
		"all=true&filter=a":            "give one of",
		"all=true&fitler=a":            "is unknown",
		"all=true&dry_run=true":        "is unknown",
		"filter=%23&filter=a":          "or repeated",
		"all=true&dry-run":             "true or false",
		"all=true&dry-run=1":           "true or false",
		"all=true&filter=100%":         "invalid URL escape",
		"all=true&dry-run=true;after=": "semicolon",
	} {
		if w := (&fake{}).call("DELETE", "/api/retained-messages/%2F?"+query, ""); !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s, want %q", query, w.Code, w.Body, want)
		}
	}
}
