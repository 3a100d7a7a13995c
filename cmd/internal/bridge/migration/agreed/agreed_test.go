package agreed

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func empty(t *testing.T) *Record {
	t.Helper()
	r, err := Decode(nil, "rabbit", "/")
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestAChangeAtOneBrokerIsADifferenceUntilBothHaveIt(t *testing.T) {
	o := Object{Kind: Policy, Name: "p"}
	with := func(d Digest) Objects {
		if d == 0 {
			return Objects{}
		}
		return Objects{o: d}
	}
	for _, c := range []struct {
		imported, now [2]Digest
		want          string
	}{
		{[2]Digest{0, 0}, [2]Digest{1, 0}, "[policy 'p' was added at RabbitMQ]"},
		{[2]Digest{0, 0}, [2]Digest{0, 1}, "[policy 'p' was added in this cluster]"},
		{[2]Digest{0, 0}, [2]Digest{1, 2}, "[]"},
		{[2]Digest{1, 1}, [2]Digest{0, 1}, "[policy 'p' was deleted at RabbitMQ]"},
		{[2]Digest{1, 1}, [2]Digest{2, 0}, "[policy 'p' was changed at RabbitMQ, and deleted in this cluster]"},
		{[2]Digest{1, 1}, [2]Digest{2, 2}, "[]"},
		{[2]Digest{1, 0}, [2]Digest{1, 0}, "[]"}, // the import has skipped it
		{[2]Digest{1, 2}, [2]Digest{1, 2}, "[]"},
	} {
		r := empty(t)
		r.Import(with(c.imported[0]), with(c.imported[1]))
		if got := fmt.Sprint(r.Compare(with(c.now[0]), with(c.now[1]))); got != c.want {
			t.Errorf("%v, and then %v: %s", c.imported, c.now, got)
		}
	}
}

func TestEveryImportNamesADeletedObjectUntilItIsGone(t *testing.T) {
	r, q := empty(t), Object{Kind: Queue, Name: "q"}
	r.Import(Objects{q: 1}, Objects{q: 1})
	for range 2 {
		if stale := r.Import(Objects{}, Objects{q: 1}); !slices.Equal(stale, []Object{q}) {
			t.Fatalf("the stale objects are %v", stale)
		}
	}
	r.Import(Objects{}, Objects{})
	if stale := r.Import(Objects{}, Objects{q: 1}); len(stale) > 0 || r.InProduction() {
		t.Errorf("a new queue of that name counts as deleted: %v", stale)
	}
}

func TestARecordFitsIntoParametersAndBelongsToOneRabbitMQ(t *testing.T) {
	for _, n := range []int{0, 1, partEntries, 16 * partEntries} {
		r := empty(t)
		for i := range n {
			r.Entries[Object{Kind: Kind(i % 9), Name: fmt.Sprint(i)}.Key()] = Entry{Digest(i), Digest(2 * i), Copy(i % 3), Run(i)}
		}
		parts := r.Encode(0)
		for _, part := range parts {
			if text, _ := json.Marshal(part); len(text) > 64<<10 {
				t.Fatalf("a part of %d entries has %d bytes", n, len(text))
			}
		}
		if again, err := Decode(parts, "rabbit", "/"); err != nil || !maps.Equal(again.Entries, r.Entries) {
			t.Fatalf("%d entries have changed (error: %v)", n, err)
		}
		if foreign, err := Decode(parts, "another", "/"); err != nil || len(foreign.Entries) > 0 {
			t.Fatalf("another cluster has the record (error: %v)", err)
		}
	}
}

// Stored records depend on these bytes.
func TestARecordKeepsItsFormat(t *testing.T) {
	r := empty(t)
	r.Entries[Object{Kind: Queue, Name: "q"}.Key()] = Entry{DigestOf("a"), DigestOf(map[string]int{"b": 1}), CopyHere, 7}
	const want = `[{"origin":"rabbit\u0000/","entries":"AR5s+WHVoPdgAdGpMgjCvs0BBwAAAA=="}]`
	if got, _ := json.Marshal(r.Encode(0)); string(got) != want {
		t.Errorf("the record is %s", got)
	}
	if _, err := Decode([]api.AgreedPart{{Entries: []byte{1}}}, "rabbit", "/"); err == nil {
		t.Error("a truncated part is accepted")
	}
}
