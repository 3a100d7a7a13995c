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
	list[2].State, list[2].Fault = Short, "piece 2 of its log is missing"
	if _, err := choose(list, "", time.Time{}); err == nil || !strings.Contains(err.Error(), "give up the later part") {
		t.Errorf("of a short backup: %v", err)
	}
	if b, err := choose(list, "b1", time.Time{}); err != nil || b != list[2] {
		t.Errorf("of a short backup by its name: %v, %v", b, err)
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

func TestARestoreAsksOnlyIfABackupMayBeOfACopy(t *testing.T) {
	r, s := NewRestoredID(), NewRestoredID()
	ran := func(id, cluster, former string, from, until int) *Backup {
		b := made(id, cluster, former, from, until)
		b.manifest.Continuous = true
		return b
	}
	a := ran("a1", "a", "", 1, 6)
	for name, x := range map[string]struct {
		later []*Backup
		at    time.Time
		want  string // "" for a question
	}{
		"a copy ends later":          {later: []*Backup{ran("r1", r, "a", 4, 8)}},
		"a copy covers the time":     {later: []*Backup{ran("r1", r, "a", 4, 8)}, at: a.Until},
		"a time before the copy":     {later: []*Backup{ran("r1", r, "a", 4, 8)}, at: a.From, want: "a1"},
		"a held copy":                {later: []*Backup{made("r1", r, "a", 7, 7)}},
		"a copy has failed over":     {later: []*Backup{ran("r1", r, "a", 4, 7), ran("b1", "b", r, 8, 9)}},
		"a copy beside a successor":  {later: []*Backup{ran("b1", "b", "a", 7, 12), ran("r1", r, "a", 8, 9)}},
		"two disasters":              {later: []*Backup{ran("r1", r, "a", 7, 8), ran("s1", s, r, 9, 10)}, want: "s1"},
		"a repeated restore":         {later: []*Backup{ran("r1", r, "a", 7, 8), ran("s1", s, "a", 9, 10)}, want: "s1"},
		"a restore after the choice": {later: []*Backup{ran("r1", r, "a", 4, 8), ran("s1", s, "a", 9, 10)}, want: "s1"},
		"a failover and a failback":  {later: []*Backup{ran("b1", "b", "a", 5, 9), ran("c1", "c", "b", 8, 10)}, want: "c1"},
	} {
		list := append([]*Backup{a}, x.later...)
		b, err := choose(list, "", x.at)
		asks := err != nil && strings.Contains(err.Error(), "two histories")
		if asks != (x.want == "") || (!asks && (err != nil || b.ID != x.want)) {
			t.Errorf("%s: the choice is %v, %v, want %s", name, b, err, x.want)
		}
		for _, named := range list {
			if b, err := choose(list, named.ID, time.Time{}); b != named || err != nil {
				t.Errorf("%s: the choice of %s returns %v", name, named.ID, err)
			}
		}
	}
}

func TestAClusterOwnsOnlyItsBackupsAndThoseOfItsAncestors(t *testing.T) {
	list := []*Backup{made("a1", "a", "", 1, 2), made("b1", "b", "a", 3, 4), made("c1", "c", "b", 5, 6), made("d1", "d", "a", 5, 6)}
	for cluster, want := range map[string]string{"a": "a", "b": "ab", "c": "abc", "d": "ad", "z": ""} {
		got := ""
		for _, b := range Own(list, cluster) {
			got += b.Cluster
		}
		if got != want {
			t.Errorf("cluster %s owns the backups of %q, want %q", cluster, got, want)
		}
	}
}
