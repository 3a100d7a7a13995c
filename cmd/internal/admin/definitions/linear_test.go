package definitions

import (
	"strings"
	"testing"
)

func TestFindingTheLinesOfAllEntriesReadsAFileOnce(t *testing.T) {
	const entries = 2000
	text := `{"queues":[` + strings.Repeat("{\"name\":\"q\",\"vhost\":\"/\"},\n", entries) + `{"name":"last","vhost":"/"}]}`
	f, err := Read("", Source{Text: []byte(text)})
	if err != nil {
		t.Fatal(err)
	}
	if last := f.places["queues"][entries]; last != "line 2001" || f.scanned == 0 || f.scanned > len(text) {
		t.Errorf("the last entry is on %s, found by reading %d bytes of a file of %d", last, f.scanned, len(text))
	}
}
