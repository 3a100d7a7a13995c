package backup

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"
)

func TestANodeOffersOnlyItsOwnClustersBackups(t *testing.T) {
	c, o := source(t)
	start(t, c)
	own := take(t, o)
	c, other := source(t)
	other.To = o.To
	start(t, c)
	foreign := take(t, other)
	const unknown = "20000101T000000Z-abcdefgh"
	for _, name := range []string{"secret", unknown + "/manifest-0.json"} {
		if err := o.To.Put(t.Context(), name, strings.NewReader("x"), 1); err != nil {
			t.Fatal(err)
		}
	}
	offer, err := NewOffer(t.Context(), o.To, own.Cluster)
	if err != nil || len(offer.Files) != own.Files+1 {
		t.Fatalf("the offer is %+v (error: %v)", offer, err)
	}
	files, _ := o.To.List(t.Context())
	for _, f := range append(files, File{Name: foreign.ID + "/../secret"}) {
		in, err := offer.Open(t.Context(), f.Name)
		if (err == nil) != belongsTo(f, own.ID) || errors.Is(err, os.ErrNotExist) == (belongsTo(f, own.ID) || belongsTo(f, unknown)) {
			t.Errorf("opening %s returns %v", f.Name, err)
		}
		if err == nil {
			in.Close()
		}
	}
}

func TestTheBackupOfARestoredCopyIsNeitherOfferedNorChosen(t *testing.T) {
	c, o := source(t)
	start(t, c)
	original := take(t, o)
	c, other := source(t)
	other.To = o.To
	if _, err := restored(t, o.To, time.Time{}, c); err != nil {
		t.Fatal(err)
	}
	start(t, c)
	take(t, other)
	later := take(t, o)
	take(t, other)
	if offer, err := NewOffer(t.Context(), o.To, original.Cluster); err != nil || len(offer.Files) != original.Files+later.Files {
		t.Errorf("the offer is %+v (error: %v)", offer, err)
	}
	if _, err := choose(list(t, o.To), "", time.Time{}); err == nil || !strings.Contains(err.Error(), "restored copy") {
		t.Errorf("the choice returns %v", err)
	}
}
