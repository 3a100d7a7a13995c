package vhostrestore

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestTheCopyWithTheLatestCompleteStateIsChosen(t *testing.T) {
	one, two := []uint64{1}, []uint64{2, 3}
	const refused = 99
	for name, c := range map[string]struct {
		copies []vhostCopy
		want   uint64
	}{
		"no copy":                          {nil, refused},
		"the new copy is still hidden":     {[]vhostCopy{{0, one, 1, true}, {7, two, 2, false}}, 0},
		"both are hidden":                  {[]vhostCopy{{0, one, 1, false}, {7, two, 2, false}}, 7},
		"the new copy is incomplete":       {[]vhostCopy{{0, one, 1, false}, {7, two, 1, false}}, 0},
		"the old group is behind":          {[]vhostCopy{{0, one, 1, true}, {7, two, 2, true}}, 7},
		"one fragment serves, one is gone": {[]vhostCopy{{0, one, 1, false}, {7, two, 1, true}}, refused},
	} {
		chosen, ok := choose(c.copies)
		if !ok {
			chosen.number = refused
		}
		if chosen.number != c.want {
			t.Errorf("%s: copy %d is chosen, want %d", name, chosen.number, c.want)
		}
	}
}

func TestItemsThatTheClusterHasNotTakenAreSentAgain(t *testing.T) {
	const itemBytes = partBytes / 5
	var sent, received []byte
	u := &upload{o: Options{Call: func(_ context.Context, _, _ string, request, response any) error {
		part := request.(api.VhostRestorePart)
		received = append(received, part.Items[:min(len(part.Items), 2*itemBytes)]...)
		*response.(*api.VhostRestoreProgress) = api.VhostRestoreProgress{Items: part.First + 2, Done: received[len(received)-1] == 10}
		return nil
	}}}
	for i := range byte(11) {
		item := bytes.Repeat([]byte{i}, itemBytes)
		sent = append(sent, item...)
		if err := u.add(t.Context(), item, 1); err != nil {
			t.Fatal(err)
		}
	}
	if err := u.finish(t.Context()); err != nil || !bytes.Equal(sent, received) {
		t.Errorf("%d of %d bytes have arrived (error: %v)", len(received), len(sent), err)
	}
}

func TestARestoreEndsIfTheClusterHasLostItems(t *testing.T) {
	u := &upload{first: 5, pending: []byte{1}, ends: []int{1}}
	u.o.Call = func(_ context.Context, _, _ string, _, response any) error {
		*response.(*api.VhostRestoreProgress) = api.VhostRestoreProgress{Items: 3}
		return nil
	}
	if err := u.finish(t.Context()); err == nil || !strings.Contains(err.Error(), "has lost a part") {
		t.Errorf("the restore returns %v", err)
	}
}
