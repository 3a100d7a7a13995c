package wire

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// The golden file pins the encoding of an answer to a read, for the version in its first line.
func TestAnAnswerKeepsItsEncoding(t *testing.T) {
	var b bytes.Buffer
	h := Head{
		Status:     Entries,
		Cluster:    "cluster",
		Generation: entry.Generation{Number: 1, Cluster: "promoted"},
		Node:       2,
		Applied:    300,
		Stamp:      4,
		First:      5,
		Term:       6,
		Hash:       7,
	}
	w := NewWriter(&b, h)
	if err := w.Item(Item{Position: entry.Position{Index: 300, Term: 8, Hash: 9}, Fingerprint: 10, Data: []byte("data")}); err != nil {
		t.Fatal(err)
	}
	if err := w.End(); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "testdata/answer.golden", fmt.Sprintf("%q %x\n", magic, strings.TrimPrefix(b.String(), magic)))
}

// The golden file pins the JSON requests and responses of the /link/v1 routes.
func TestMessagesKeepTheirEncoding(t *testing.T) {
	var now strings.Builder
	for _, x := range []struct {
		what string
		v    any
	}{
		{PathRead, new(ReadRequest)},
		{PathBeat, new(Beat)},
		{"answer", new(BeatAnswer)},
		{PathSeed, new(SeedRequest)},
		{"answer", new(Seed)},
		{PathRewind, new(RewindRequest)},
		{"answer", new(Rewind)},
		{PathDrain, new(Drain)},
		{"answer", new(DrainAnswer)},
		{PathFence, new(Fence)},
		{"answer", new(FenceAnswer)},
		{"any other answer than 200", new(Refusal)},
	} {
		now.WriteString(x.what + " " + golden.Fields(x.v))
	}
	golden.Check(t, "testdata/messages.golden", now.String())
}
