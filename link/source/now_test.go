package source

import (
	"testing"
	"time"
)

type timedLog struct {
	Log
	at time.Time
}

func (l timedLog) Now() time.Time { return l.at }

func TestBackupsAreDatedByClusterTime(t *testing.T) {
	want := time.Now().Add(-24 * time.Hour)
	s := New(Options{Logs: map[uint64]Log{0: timedLog{at: want.Add(time.Second)}, 1: timedLog{at: want}}})
	if got := s.now(); !got.Equal(want) {
		t.Errorf("%v, want %v", got, want)
	}
}
