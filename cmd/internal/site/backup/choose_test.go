package backup

import (
	"strings"
	"testing"
	"time"
)

// made returns a complete backup that covers the given hours of a fixed day.
func made(id, cluster, former string, from, until int) *Backup {
	at := func(hour int) time.Time { return time.Date(2027, 3, 1, hour, 0, 0, 0, time.UTC) }
	return &Backup{
		ID:       id,
		Cluster:  cluster,
		State:    Whole,
		Began:    at(from),
		From:     at(from),
		Until:    at(until),
		manifest: manifest{Former: former},
	}
}

func TestTheNewestBackupThatCoversTheTimeIsRestored(t *testing.T) {
	list := []*Backup{
		made("a1", "a", "", 1, 6), made("a2", "a", "", 5, 8),
		made("b1", "b", "a", 10, 12), // cluster b was promoted to replace cluster a
		{ID: "torn", State: Unfinished, Fault: "it has no manifest"},
	}
	hour := func(h int) time.Time { return list[0].From.Add(time.Duration(h-1) * time.Hour) }
	for _, x := range []struct {
		at       time.Time
		id, want string
	}{
		{time.Time{}, "", "b1"},
		{hour(2), "", "a1"},
		{hour(5), "", "a2"},
		{hour(6), "a1", "a1"},
		{hour(8), "", "a2"},
		{time.Time{}, "a1", "a1"},
		{hour(9), "", "no backup covers 2027-03-01T09:00:00.000Z; the backups cover 2027-03-01T01:00:00.000Z to"},
		{hour(13), "", "no backup covers"},
		{time.Time{}, "torn", "no manifest"},
		{time.Time{}, "x", "there is no backup x"},
	} {
		b, err := choose(list, x.id, x.at)
		if (err == nil && b.ID != x.want) || (err != nil && !strings.Contains(err.Error(), x.want)) {
			t.Errorf("%v of %q: %v, %v, want %s", x.at, x.id, b, err, x.want)
		}
	}
	if _, err := choose(nil, "", time.Time{}); err == nil {
		t.Error("something was chosen where nothing is")
	}
	list = append(list, made("z1", "z", "", 3, 9))
	if _, err := choose(list, "", time.Time{}); err == nil || !strings.Contains(err.Error(), "several clusters") {
		t.Errorf("of two clusters: %v", err)
	}
	if b, err := choose(list, "z1", time.Time{}); err != nil || b.ID != "z1" {
		t.Errorf("%v, %v", b, err)
	}
}

func TestTheBackupOfAReplacedPrimaryIsRestoredOnlyByItsID(t *testing.T) {
	replaced, promoted := made("a1", "a", "", 1, 9), made("b1", "b", "a", 4, 6)
	promoted.manifest.Seed.Generation.Number = 1
	list := []*Backup{replaced, promoted}
	for _, at := range []time.Time{{}, replaced.Until} {
		if _, err := choose(list, "", at); err == nil || !strings.Contains(err.Error(), "add --backup b1, and otherwise --backup a1") {
			t.Errorf("the choice for %v returns %v", at, err)
		}
		if b, err := choose(list, "a1", at); b != replaced || err != nil {
			t.Errorf("the choice by the ID for %v returns %v, %v", at, b, err)
		}
	}
	for _, want := range list {
		if b, err := choose(list, "", want.From); b != want || err != nil {
			t.Errorf("the choice for %v returns %v, %v", want.From, b, err)
		}
	}
}
