package core

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/understudy-mq/understudy/core/entry"
)

// During an upgrade, replicas of two versions apply the same log. If this test fails, they would
// diverge: put the change behind a gate of package feature. Recording again cannot help, because the
// results come from the release's own code.
func TestLogsOfEveryReleaseReplayExactly(t *testing.T) {
	list, err := os.ReadFile("../interop/upgrade/releases.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, version := range slices.Backward(regexp.MustCompile(`(?m)^\d\S+`).FindAllString(string(list), -1)) {
		t.Run(version, func(t *testing.T) {
			recording := readRecording(t, version)
			limits := limitFields(New(1))
			for name, want := range recording.Limits {
				if got := limits[name]; got == nil || *got != want {
					t.Fatalf("%s was %d in the release, and has been changed or renamed", name, want)
				}
			}
			for _, l := range recording.Logs {
				compareWithRelease(t, l, recording.CountsSteps)
			}
		})
	}
}

func compareWithRelease(t *testing.T, l *releaseLog, countsSteps bool) {
	err := l.replay(func(i int, got entryResult) bool {
		if !countsSteps {
			got.Steps = 0
		}
		if got != l.Results[i] {
			t.Errorf("entry %d of the log of %s gives %+v, but gave %+v in the release; changed limits: %v %v; commands:%.600s",
				i+1, l.Test, got, l.Results[i], l.Limits, l.LastLimits, describeCommands(l.Entries[i]))
		}
		return got == l.Results[i]
	})
	if err != nil {
		t.Fatal(err)
	}
}

func readRecording(t *testing.T, version string) (recording releaseRecording) {
	compressed, err := os.ReadFile("testdata/releases/" + version + ".gob.zst")
	if err != nil {
		t.Fatalf("%v: run go run ./cmd/internal/testing/recordlogs %s", err, version)
	}
	r, err := zstd.NewReader(bytes.NewReader(compressed))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := gob.NewDecoder(r).Decode(&recording); err != nil || len(recording.Logs) == 0 {
		t.Fatalf("the recording has %d logs: %v", len(recording.Logs), err)
	}
	return recording
}

func describeCommands(data []byte) (text string) {
	r, err := entry.Read(data)
	if err != nil {
		return " those of a primary's entry"
	}
	for b, ok := r.Next(); ok; b, ok = r.Next() {
		for rest := b.Commands; len(rest) > 0 && err == nil; {
			var cmd entry.Command
			cmd, rest, err = entry.Next(rest)
			text += fmt.Sprintf("\n%T %+v", cmd, cmd)
		}
	}
	return text
}
