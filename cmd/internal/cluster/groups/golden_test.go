package groups

import (
	"testing"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// Gob matches fields by name and type, and its bytes depend on the process, so a query is pinned by
// its fields.
func TestFetchesAndQueriesKeepTheirFormats(t *testing.T) {
	fetch := Request{Kind: kindContents, Index: 2, Body: appendParts(nil, []message.Part{{Loc: 3, Size: 4}})}
	now := "fetch " + golden.Hex(fetch.encode(1)) + "\n" +
		"query " + golden.Fields(new(request)) +
		"verdict " + golden.Fields(new(verdict))
	golden.Check(t, "testdata/requests.golden", now)
}
